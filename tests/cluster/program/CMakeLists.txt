# A small real program, built by real_input_test inside a mount: counts the words of files.
cmake_minimum_required(VERSION 4.4)
project(words LANGUAGES CXX)
set(CMAKE_CXX_STANDARD 20)
add_library(counter STATIC counter.cc)
add_executable(words words.cc)
target_link_libraries(words PRIVATE counter)
