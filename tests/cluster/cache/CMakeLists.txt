# Registers each cache_*_test.py as a test, named after the file.
file(GLOB scripts CONFIGURE_DEPENDS cache_*_test.py)
foreach(script ${scripts})
  get_filename_component(name ${script} NAME_WE)
  shoal_python_test(${name} ${script} TIMEOUT 600 ENVIRONMENT SHOAL_LIBRARY=$<TARGET_FILE:libshoal>)
endforeach()
