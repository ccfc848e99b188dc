# Derives from the table tests/tiers which tests ctest runs in parallel, and in which order.
# tools/test gives ctest five job slots per processor (fewer if memory is short). A test takes one slot, plus one for
# each 25% of a processor that it uses.

set(tiers ${CMAKE_CURRENT_LIST_DIR}/../tiers)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${tiers})
file(STRINGS ${tiers} rows REGEX "^[^#]")
foreach(row ${rows})
  if(row MATCHES "^([^ ]+) +([-0-9]+) +([-0-9]+) +([0-9]+) +([^ ]+)")
    string(REPLACE "," ";" traits ${CMAKE_MATCH_5})
    set(shoal_row_${CMAKE_MATCH_1} ${CMAKE_MATCH_2} ${CMAKE_MATCH_3} ${CMAKE_MATCH_4} ${traits})
    if("alone" IN_LIST traits)
      list(APPEND shoal_alone_tests ${CMAKE_MATCH_1})
    elseif("syncs" IN_LIST traits)
      list(APPEND shoal_sync_tests ${CMAKE_MATCH_1})
    endif()
  endif()
endforeach()

add_custom_target(default_tests)  # builds what `tools/test default` needs

# shoal_schedule(NAME): sets the ctest properties of a test from its row in tests/tiers. A test without a row is left
# out of the default tier but runs in the full tier, where the test `tiers` fails and reports the missing row.
function(shoal_schedule name)
  if(NOT shoal_row_${name})
    return()
  endif()
  set(traits ${shoal_row_${name}})
  list(POP_FRONT traits default full load)
  math(EXPR slots "1 + ${load} / 25")
  set_tests_properties(${name} PROPERTIES PROCESSORS ${slots})
  if(NOT full STREQUAL "-")
    # ctest starts tests with a high COST first. Favour long tests that need many slots: later they could not start,
    # because small tests would take each slot as soon as it is free.
    math(EXPR cost "${full} * ${slots} * ${slots}")
    set_tests_properties(${name} PROPERTIES COST ${cost})
  endif()
  if(NOT default STREQUAL "-")
    set_property(TEST ${name} APPEND PROPERTY LABELS default)
    if(TARGET ${name})
      add_dependencies(default_tests ${name})
    endif()
  endif()
  if("release" IN_LIST traits)
    set_property(TEST ${name} APPEND PROPERTY LABELS release)
  endif()
  if("alone" IN_LIST traits)
    # Start such a test first, or it would have to wait until the longest running test has ended.
    set_tests_properties(${name} PROPERTIES RUN_SERIAL TRUE COST 100000)
  elseif("syncs" IN_LIST traits)
    set_tests_properties(${name} PROPERTIES DEPENDS "${shoal_alone_tests}")
  elseif(NOT "simulator" IN_LIST traits)
    set_tests_properties(${name} PROPERTIES DEPENDS "${shoal_sync_tests}")
  endif()
  if("downloads" IN_LIST traits)
    set_tests_properties(${name} PROPERTIES RESOURCE_LOCK network)
  endif()
  if("threads" IN_LIST traits)
    set_property(TEST ${name} APPEND PROPERTY ENVIRONMENT SHOAL_PROCESSORS=16)
  endif()
endfunction()
