# Generates the C++ source that defines shoal::Version(): cmake -DOUT=FILE -P version.cmake
# If the version has not changed, FILE is left untouched, so that nothing is rebuilt.
cmake_minimum_required(VERSION 4.4)
execute_process(COMMAND bash ${CMAKE_CURRENT_LIST_DIR}/../../tools/version
  OUTPUT_VARIABLE version OUTPUT_STRIP_TRAILING_WHITESPACE COMMAND_ERROR_IS_FATAL ANY)
execute_process(COMMAND bash ${CMAKE_CURRENT_LIST_DIR}/../../tools/version --wire
  OUTPUT_VARIABLE wire OUTPUT_STRIP_TRAILING_WHITESPACE COMMAND_ERROR_IS_FATAL ANY)
file(CONFIGURE OUTPUT ${OUT} @ONLY CONTENT [=[
#include "common/base/version.h"
const char* shoal::Version() { return "@version@"; }
// tools/packaging/debian/preinst.in searches the running programs for this text.
[[gnu::used]] static const char kWireMark[] = "shoal-wire-version=@wire@;";
]=])
