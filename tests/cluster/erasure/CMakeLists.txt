# Each erasure_*_test.py is a test of that name.
file(GLOB scripts CONFIGURE_DEPENDS erasure_*_test.py)
if(NOT SHOAL_LONG)  # the simulator has these faults
  list(FILTER scripts EXCLUDE REGEX "erasure_(kills|random)_test")
endif()
foreach(script ${scripts})
  get_filename_component(name ${script} NAME_WE)
  shoal_python_test(${name} ${script} TIMEOUT 900)
endforeach()
