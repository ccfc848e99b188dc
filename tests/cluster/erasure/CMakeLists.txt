# Each erasure_*_test.py is a test of that name.
file(GLOB scripts CONFIGURE_DEPENDS erasure_*_test.py)
if(NOT SHOAL_LONG)  # the simulator has these faults
  list(FILTER scripts EXCLUDE REGEX "erasure_(kills|random)_test")
endif()
foreach(script ${scripts})
  get_filename_component(name ${script} NAME_WE)
  add_test(NAME ${name} COMMAND python3 -B ${script} ${CMAKE_BINARY_DIR}/bin)
  shoal_test_limits(${name} 900)
  set_tests_properties(${name} PROPERTIES LABELS cluster)
endforeach()
