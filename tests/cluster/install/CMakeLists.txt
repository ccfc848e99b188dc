# A project of a user of the installed library: install_test builds it, the main build does not.
cmake_minimum_required(VERSION 4.4)
project(uses_shoal LANGUAGES CXX)
find_package(shoal 0.1 REQUIRED)  # as written for the first release
add_executable(hello ${HELLO})
target_link_libraries(hello PRIVATE shoal::shoal)
