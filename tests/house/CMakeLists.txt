# The rules of the house, checked on the sources themselves.
find_package(Python3 REQUIRED COMPONENTS Interpreter)
add_test(NAME house COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/check.py ${CMAKE_SOURCE_DIR})
add_test(NAME house_self_test COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/check_test.py)
add_test(NAME verdict_test COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/verdict_test.py)
add_test(NAME version_test COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/version_test.py)
add_test(NAME go_test COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/go_test.py)
add_test(NAME tidy_test COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/tidy_test.py)
add_test(NAME long_part_test COMMAND ${Python3_EXECUTABLE} ${CMAKE_CURRENT_SOURCE_DIR}/long_part_test.py)
set_tests_properties(house_self_test version_test go_test tidy_test long_part_test PROPERTIES TIMEOUT 60)
set_tests_properties(verdict_test PROPERTIES TIMEOUT 300)  # a part of it runs with a low priority
set_tests_properties(house PROPERTIES TIMEOUT 300)  # clang-format reads every source, while other tests share the cores

add_test(NAME reference COMMAND ${Python3_EXECUTABLE} ${CMAKE_SOURCE_DIR}/tools/reference --check ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})
set_tests_properties(reference PROPERTIES TIMEOUT 120)
