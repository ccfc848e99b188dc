# Tests. Each folder under unit/ mirrors one of the sources and registers its own with shoal_test.
find_package(GTest REQUIRED)
find_package(Python3 REQUIRED COMPONENTS Interpreter)
# Use the interpreter itself. The wrapper of a version manager such as pyenv costs each test a tenth of a second.
execute_process(COMMAND ${Python3_EXECUTABLE} -c "import sys; print(sys.executable)"
  OUTPUT_VARIABLE Python3_EXECUTABLE OUTPUT_STRIP_TRAILING_WHITESPACE COMMAND_ERROR_IS_FATAL ANY)
option(SHOAL_LONG "Random tests run at full length, and have a day for it" OFF)
include(support/schedule.cmake)
add_dependencies(default_tests shoal shoal-metaserver shoal-chunkserver libshoal shoal_jni mount.fuse.shoal)

# shoal_add_test(NAME [TIMEOUT seconds] [LABELS label...] [ENVIRONMENT VAR=value...] COMMAND word...)
# A ctest entry that runner/isolate.py runs; exit status 77 means that it was skipped. It needs a row in tests/tiers.
# The time limit only ends a test that hangs, so it is at least 300 s, and three times as long under a sanitizer or an emulator.
function(shoal_add_test name)
  cmake_parse_arguments(T "" "TIMEOUT" "LABELS;ENVIRONMENT;COMMAND" ${ARGN})
  if(T_UNPARSED_ARGUMENTS OR NOT T_COMMAND)
    message(FATAL_ERROR "shoal_add_test(${name}): COMMAND missing, or unknown: ${T_UNPARSED_ARGUMENTS}")
  endif()
  if(NOT T_TIMEOUT OR T_TIMEOUT LESS 300)
    set(T_TIMEOUT 300)
  endif()
  if(SHOAL_SANITIZER OR CMAKE_CROSSCOMPILING)
    math(EXPR T_TIMEOUT "${T_TIMEOUT} * 3")
  endif()
  if(SHOAL_LONG)
    set(T_TIMEOUT 86400)
    list(APPEND T_ENVIRONMENT SHOAL_LONG=1 SHOAL_CUTS=200 SHOAL_STEPS=100000)
  endif()
  set(environment
    "ASAN_OPTIONS=detect_leaks=1:abort_on_error=0:detect_stack_use_after_return=0"
    "LSAN_OPTIONS=print_suppressions=0:suppressions=${CMAKE_SOURCE_DIR}/tests/lsan.supp"
    "UBSAN_OPTIONS=print_stacktrace=1"
    "TSAN_OPTIONS=halt_on_error=0:report_mutex_bugs=0:second_deadlock_stack=1:suppressions=${CMAKE_SOURCE_DIR}/tests/tsan.supp"
    "GTEST_OUTPUT=xml:${CMAKE_BINARY_DIR}/Testing/results/${name}/"  # both for tools/verdict
    "SHOAL_RESULTS=${CMAKE_BINARY_DIR}/Testing/results/${name}"
    ${T_ENVIRONMENT})
  add_test(NAME ${name} COMMAND ${Python3_EXECUTABLE} -S ${CMAKE_SOURCE_DIR}/tests/runner/isolate.py ${name} ${T_COMMAND})
  set_tests_properties(${name} PROPERTIES TIMEOUT ${T_TIMEOUT} ENVIRONMENT "${environment}" LABELS "${T_LABELS}" SKIP_RETURN_CODE 77)
  shoal_schedule(${name})
endfunction()

# shoal_reuse_precompiled(TARGET): with the precompiled headers of all tests (support/CMakeLists.txt).
function(shoal_reuse_precompiled target)
  target_link_libraries(${target} PRIVATE shoal_test_support)
  target_precompile_headers(${target} REUSE_FROM shoal_test_support)
  shoal_quiet_precompiled(${target})
endfunction()

# shoal_compile_quickly(TARGET): for code that takes longer to compile than to run. With g++ 12, -O0 is no quicker.
function(shoal_compile_quickly target)
  shoal_reuse_precompiled(${target})
  target_compile_options(${target} PRIVATE "$<$<CONFIG:RelWithDebInfo>:-Og;-Wno-maybe-uninitialized>")
  target_compile_options(${target} PRIVATE ${SHOAL_LIKE_PRECOMPILED})
endfunction()

include(support/join.cmake)
add_custom_target(unit_tests)  # the tests without a label: what `tools/test quick` builds

# shoal_test(NAME SOURCES a_test.cc... [LIBS lib...] [TIMEOUT seconds] [LABELS label...] [ENVIRONMENT VAR=value...])
# A target NAME that builds the GoogleTest program build/bin/tests/NAME, and a ctest entry of the same name.
# tests/house fails when a *_test.cc is in no such list.
function(shoal_test name)
  cmake_parse_arguments(T "" "TIMEOUT" "SOURCES;LIBS;LABELS;ENVIRONMENT" ${ARGN})
  if(T_UNPARSED_ARGUMENTS OR NOT T_SOURCES)
    message(FATAL_ERROR "shoal_test(${name}): SOURCES missing, or unknown: ${T_UNPARSED_ARGUMENTS}")
  endif()
  if(SHOAL_UNITY)
    shoal_join_test(program ${name} ${T_SOURCES})
  else()
    set(program ${name})
    shoal_test_program(${name} ${T_SOURCES})
    target_link_libraries(${name} PRIVATE GTest::gtest_main)
  endif()
  target_link_libraries(${program} PRIVATE ${T_LIBS})
  shoal_add_test(${name} TIMEOUT ${T_TIMEOUT} LABELS ${T_LABELS} ENVIRONMENT ${T_ENVIRONMENT}
    COMMAND ${CMAKE_BINARY_DIR}/bin/tests/${name})
  # For tests/runner/inputs.py, which must know the sources of each test.
  foreach(source ${T_SOURCES})
    get_filename_component(source ${source} ABSOLUTE)
    set_property(TEST ${name} APPEND PROPERTY REQUIRED_FILES ${source})
  endforeach()
  if(NOT T_LABELS)
    add_dependencies(unit_tests ${name})
  endif()
endfunction()
function(shoal_test_program name)
  add_executable(${name} ${ARGN})
  set_target_properties(${name} PROPERTIES RUNTIME_OUTPUT_DIRECTORY ${CMAKE_BINARY_DIR}/bin/tests)
  shoal_compile_quickly(${name})
endfunction()

# shoal_python_test(NAME FILE TIMEOUT seconds [ENVIRONMENT VAR=value...] [ARGUMENTS word...])
# A ctest entry, labelled `cluster`, that runs FILE with pytest (pytest.ini); support/environment.py finds the programs.
# With ARGUMENTS, FILE is a program with a command line of its own.
function(shoal_python_test name file)
  cmake_parse_arguments(T "" "TIMEOUT" "ENVIRONMENT;ARGUMENTS" ${ARGN})
  if(T_UNPARSED_ARGUMENTS OR NOT T_TIMEOUT)
    message(FATAL_ERROR "shoal_python_test(${name}): TIMEOUT missing, or unknown: ${T_UNPARSED_ARGUMENTS}")
  endif()
  get_filename_component(file ${file} ABSOLUTE)
  if(T_ARGUMENTS)
    set(command python3 ${file} ${T_ARGUMENTS})
  else()
    set(command pytest-3 -p support.fixtures ${file} --junit-xml=${CMAKE_BINARY_DIR}/Testing/results/${name}/pytest.xml)
  endif()
  shoal_add_test(${name} TIMEOUT ${T_TIMEOUT} LABELS cluster COMMAND ${command}
    ENVIRONMENT SHOAL_BIN=${CMAKE_BINARY_DIR}/bin PYTHONPATH=${CMAKE_SOURCE_DIR}/tests PYTHONDONTWRITEBYTECODE=1 ${T_ENVIRONMENT})
endfunction()

add_subdirectory(support)

# Folders are looked up (sources never are), so that none is forgotten.
file(GLOB_RECURSE unit_lists CONFIGURE_DEPENDS RELATIVE ${CMAKE_CURRENT_SOURCE_DIR} unit/CMakeLists.txt)
foreach(list ${unit_lists})
  get_filename_component(folder ${list} DIRECTORY)
  add_subdirectory(${folder})
endforeach()
add_subdirectory(house)
foreach(folder fuzz cluster fault)
  if(EXISTS ${CMAKE_CURRENT_SOURCE_DIR}/${folder}/CMakeLists.txt)
    add_subdirectory(${folder})
  endif()
endforeach()
if(NOT SHOAL_SANITIZER)  # a library with a sanitizer wants a program with the same
  add_subdirectory(contracts)
  add_subdirectory(sim)
endif()
add_subdirectory(bench EXCLUDE_FROM_ALL)  # built by name
