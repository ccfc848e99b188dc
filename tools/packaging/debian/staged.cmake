# Changes the packages after CPack has staged their files.
foreach(component metaserver chunkserver client)
  set(top ${CPACK_TEMPORARY_DIRECTORY}/${component})
  if(CPACK_SHOAL_RUNTIME)
    execute_process(COMMAND ${CMAKE_CURRENT_LIST_DIR}/runtime ${top} shoal-${component} ${CPACK_SHOAL_RUNTIME}
      COMMAND_ERROR_IS_FATAL ANY)
  endif()

  # The settings file moves from /etc/shoal to /usr/share/shoal. On a first installation, postinst copies it back. It
  # lists all settings, and so changes with most releases. If it were a conffile, dpkg would stop such an upgrade with a
  # question on every machine where it was edited.
  file(MAKE_DIRECTORY ${top}/usr/share/shoal)
  file(CHMOD ${top}/usr/share/shoal PERMISSIONS OWNER_READ OWNER_WRITE OWNER_EXECUTE GROUP_READ GROUP_EXECUTE WORLD_READ WORLD_EXECUTE)
  file(RENAME ${top}/etc/shoal/${component}.conf ${top}/usr/share/shoal/${component}.conf)
endforeach()
