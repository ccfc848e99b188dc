# Moves the settings files of the staged packages to /usr/share/shoal, from where a first installation copies them.
# They list all settings, and so change with most releases. As conffiles, they would stop each upgrade with a question
# on every machine that has edited them.
foreach(component metaserver chunkserver client)
  set(top ${CPACK_TEMPORARY_DIRECTORY}/${component})
  file(MAKE_DIRECTORY ${top}/usr/share/shoal)
  file(CHMOD ${top}/usr/share/shoal PERMISSIONS OWNER_READ OWNER_WRITE OWNER_EXECUTE GROUP_READ GROUP_EXECUTE WORLD_READ WORLD_EXECUTE)
  file(RENAME ${top}/etc/shoal/${component}.conf ${top}/usr/share/shoal/${component}.conf)
endforeach()
