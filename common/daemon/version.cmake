# Writes the source that defines Version(), unless it would stay the same: cmake -DOUT=FILE -P version.cmake
cmake_minimum_required(VERSION 3.25)
execute_process(COMMAND bash ${CMAKE_CURRENT_LIST_DIR}/../../tools/version
  OUTPUT_VARIABLE version OUTPUT_STRIP_TRAILING_WHITESPACE COMMAND_ERROR_IS_FATAL ANY)
file(CONFIGURE OUTPUT ${OUT} @ONLY CONTENT [[
#include "common/daemon/version.h"
const char* shoal::Version() { return "@version@"; }
]])
