# An outside project that gets Shoal's sources with FetchContent, and enables CTest for itself. install_test only
# configures it, from local sources (FETCHCONTENT_SOURCE_DIR_SHOAL). tests/contracts/c builds it from a git URL.
cmake_minimum_required(VERSION 4.4)
project(takes_shoal LANGUAGES CXX)
include(CTest)
include(FetchContent)
FetchContent_Declare(shoal GIT_REPOSITORY "${SHOAL_URL}" GIT_TAG "${SHOAL_TAG}")
FetchContent_MakeAvailable(shoal)
add_executable(hello ${HELLO})
target_link_libraries(hello PRIVATE shoal::shoal)
