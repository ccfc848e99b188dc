foreach(name reports_caps_test reports_damage_test reports_large_test reports_space_test)
  shoal_python_test(${name} ${name}.py TIMEOUT 900)
endforeach()
