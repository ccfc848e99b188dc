# With SHOAL_UNITY, all tests of one CMakeLists.txt are linked into one program, and their sources are compiled twelve
# at a time, because most compile time goes into templates that all of them instantiate. build/bin/tests/NAME is a
# symbolic link to that program. Called by that name, the program runs only the tests of NAME (see joined_main.cc).
#
# Names in the unnamed namespace of a *_test.cc file can't clash, since each file is wrapped in its own namespace.
# Two kinds of names must still be unique among the tests of one CMakeLists.txt:
# - Names in helpers (headers and other sources), or the compiler reports a redefinition.
# - Fixture names, or GoogleTest says that "all tests in the same test suite must use the same test fixture class".

# shoal_join_test(RESULT NAME SOURCE...): adds the sources of the test NAME to the program that all tests of this folder
# share. Sets the variable RESULT to that program's target.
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

# Adds the collected sources to a folder's shared test program, with a generated table of which source belongs to which
# test. CMake calls this at the end of the folder's CMakeLists.txt, when all sources are known.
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

# Copies the source whose path is in `variable` into `folder`, and sets `variable` to the copy's path. The copy wraps
# the unnamed namespace in a namespace named after the source, so that its names can't clash with another source's. A
# #line directive makes compiler messages and debuggers refer to the original.
function(shoal_copy_into_namespace variable folder)
  set(original ${${variable}})
  file(RELATIVE_PATH path ${CMAKE_CURRENT_SOURCE_DIR} ${original})
  string(MAKE_C_IDENTIFIER ${path} id)
  # A relative path is the same in every checkout, so ccache can share the result.
  file(RELATIVE_PATH from_build ${CMAKE_BINARY_DIR} ${original})
  add_custom_command(OUTPUT ${folder}/${id}.cc DEPENDS ${original} VERBATIM
    COMMAND sed -e "1i #line 1 \"${from_build}\"" -e "s|^namespace {$|namespace ${id} { &|" -e "s|^}  // namespace$|} &|"
            ${original} > ${folder}/${id}.cc)
  set(${variable} ${folder}/${id}.cc PARENT_SCOPE)
endfunction()
