# Which tests run beside each other, and in which order: all of it follows from tests/tiers.
# tools/test gives ctest five slots for each processor. A test takes one, and another for each quarter of a processor that it uses.

set(tiers ${CMAKE_CURRENT_LIST_DIR}/../tiers)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${tiers})
file(STRINGS ${tiers} rows REGEX "^[^#]")
foreach(row ${rows})
  if(row MATCHES "^([^ ]+) +([-0-9]+) +([-0-9]+) +([0-9]+) +([^ ]+)")
    string(REPLACE "," ";" traits ${CMAKE_MATCH_5})
    set(shoal_row_${CMAKE_MATCH_1} ${CMAKE_MATCH_2} ${CMAKE_MATCH_3} ${CMAKE_MATCH_4} ${traits})
  endif()
endforeach()

add_custom_target(default_tests)  # what the default tier builds

# shoal_schedule(NAME): a test without a row runs in the full tier, where the test `tiers` asks for one.
function(shoal_schedule name)
  if(NOT shoal_row_${name})
    return()
  endif()
  set(traits ${shoal_row_${name}})
  list(POP_FRONT traits default full load)
  math(EXPR slots "1 + ${load} / 25")
  set_tests_properties(${name} PROPERTIES PROCESSORS ${slots})
  if(NOT full STREQUAL "-")
    # Those begin first that take the most slots for the longest: later, small tests would take each slot that is freed.
    math(EXPR cost "${full} * ${slots} * ${slots}")
    set_tests_properties(${name} PROPERTIES COST ${cost})
  endif()
  if(NOT default STREQUAL "-")
    set_property(TEST ${name} APPEND PROPERTY LABELS default)
    if(TARGET ${name})
      add_dependencies(default_tests ${name})
    endif()
  endif()
  if("alone" IN_LIST traits)
    set_tests_properties(${name} PROPERTIES RUN_SERIAL TRUE COST 100000)  # first, or it would wait for the longest
  endif()
  if("downloads" IN_LIST traits)
    set_tests_properties(${name} PROPERTIES RESOURCE_LOCK network)
  endif()
  if("threads" IN_LIST traits)
    set_property(TEST ${name} APPEND PROPERTY ENVIRONMENT SHOAL_PROCESSORS=16)
  endif()
endfunction()
