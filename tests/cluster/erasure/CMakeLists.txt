# Registers each erasure_*_test.py as a test, named after the file.
file(GLOB scripts CONFIGURE_DEPENDS erasure_*_test.py)
if(NOT SHOAL_LONG)  # only `tools/test long` runs these two, since the simulator's tests inject the same faults
  list(FILTER scripts EXCLUDE REGEX "erasure_(kills|random)_test")
endif()
foreach(script ${scripts})
  get_filename_component(name ${script} NAME_WE)
  shoal_python_test(${name} ${script} TIMEOUT 900)
endforeach()
