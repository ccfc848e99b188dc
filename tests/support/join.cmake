# With SHOAL_UNITY, the tests of one CMakeLists.txt are one program, and their sources are compiled a dozen at a time:
# most of a source's time goes into the templates that all of them instantiate. build/bin/tests/NAME is a link to that
# program, which then runs only the tests of NAME (joined_main.cc).
#
# Names in *_test.cc files cannot clash, since each gets a namespace of its own. Two things are left:
# - Helpers (headers and other sources) of one CMakeLists.txt need different names, or the compiler finds a redefinition.
# - So do fixtures, or GoogleTest says that "all tests in the same test suite must use the same test fixture class".

# shoal_join_test(PROGRAM_VARIABLE NAME SOURCE...): adds a test to this folder's program, whose target is returned.
function(shoal_join_test result name)
  file(RELATIVE_PATH folder ${PROJECT_SOURCE_DIR} ${CMAKE_CURRENT_SOURCE_DIR})
  string(MAKE_C_IDENTIFIER ${folder} program)
  set(${result} ${program} PARENT_SCOPE)
  if(NOT TARGET ${program})
    shoal_test_program(${program})
    target_link_libraries(${program} PRIVATE shoal_joined_main)
    cmake_language(EVAL CODE "cmake_language(DEFER CALL shoal_finish_joined ${program})")
  endif()
  add_custom_target(${name})
  add_dependencies(${name} ${program})
  add_custom_command(TARGET ${program} POST_BUILD COMMAND ln -sf ${program} ${CMAKE_BINARY_DIR}/bin/tests/${name})

  foreach(source ${ARGN})
    get_filename_component(source ${source} ABSOLUTE)
    if(source MATCHES "_test\\.cc$")
      file(RELATIVE_PATH path ${PROJECT_SOURCE_DIR} ${source})
      set_property(TARGET ${program} APPEND_STRING PROPERTY SHOAL_OWNERS "${name} ${path}\n")
    endif()
    set_property(TARGET ${program} APPEND PROPERTY SHOAL_SOURCES ${source})
  endforeach()
endfunction()

# At the end of the CMakeLists.txt, when all sources are known.
function(shoal_finish_joined program)
  get_target_property(sources ${program} SHOAL_SOURCES)
  get_target_property(owners ${program} SHOAL_OWNERS)
  list(REMOVE_DUPLICATES sources)
  set(folder ${PROJECT_BINARY_DIR}/joined/${program})
  foreach(source ${sources})
    if(source MATCHES "_test\\.cc$")
      shoal_copy_into_namespace(source ${folder})
    endif()
    target_sources(${program} PRIVATE ${source})
  endforeach()
  shoal_unity(${program})
  file(CONFIGURE OUTPUT ${folder}/owners.cc CONTENT "const char* shoal_test_owners = R\"(${owners})\";\n")
  set_source_files_properties(${folder}/owners.cc PROPERTIES SKIP_PRECOMPILE_HEADERS ON)
  target_sources(${program} PRIVATE ${folder}/owners.cc)
endfunction()

# Sets the variable, which names a source, to a copy in FOLDER whose unnamed namespace lies in one that is named after the
# source. Messages and debuggers still name the original.
function(shoal_copy_into_namespace variable folder)
  set(original ${${variable}})
  file(RELATIVE_PATH path ${CMAKE_CURRENT_SOURCE_DIR} ${original})
  string(MAKE_C_IDENTIFIER ${path} id)
  file(RELATIVE_PATH from_build ${CMAKE_BINARY_DIR} ${original})  # the same in every checkout, for ccache
  add_custom_command(OUTPUT ${folder}/${id}.cc DEPENDS ${original} VERBATIM
    COMMAND sed -e "1i #line 1 \"${from_build}\"" -e "s|^namespace {$|namespace ${id} { &|" -e "s|^}  // namespace$|} &|"
            ${original} > ${folder}/${id}.cc)
  set(${variable} ${folder}/${id}.cc PARENT_SCOPE)
endfunction()
