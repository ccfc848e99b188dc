# The rules of the house, checked on the sources themselves.
set(python COMMAND ${Python3_EXECUTABLE})
shoal_add_test(house TIMEOUT 300 ${python} ${CMAKE_CURRENT_SOURCE_DIR}/check.py ${CMAKE_SOURCE_DIR})
shoal_add_test(house_self_test ${python} ${CMAKE_CURRENT_SOURCE_DIR}/check_test.py)
foreach(name go_test kernels_test long_part_test passes_test runner_test tidy_test verdict_test version_test)
  shoal_add_test(${name} ${python} ${CMAKE_CURRENT_SOURCE_DIR}/${name}.py)
endforeach()
shoal_add_test(tiers ${python} ${CMAKE_CURRENT_SOURCE_DIR}/tiers.py ${CMAKE_BINARY_DIR})
shoal_add_test(reference ${python} ${CMAKE_SOURCE_DIR}/tools/reference --check ${CMAKE_RUNTIME_OUTPUT_DIRECTORY})
add_dependencies(unit_tests shoal shoal-metaserver shoal-chunkserver)

if(SHOAL_LONG)  # it downloads the compiler of the portable packages, and takes longer the more sources have changed
  shoal_add_test(portable_syntax_test LABELS cluster COMMAND ${CMAKE_SOURCE_DIR}/tools/packaging/check-syntax)
endif()
