# Moves the settings files of the staged packages from /etc/shoal to /usr/share/shoal. On a first installation, postinst
# copies them back. The files list all settings, and so change with most releases. If they were conffiles, dpkg would
# stop such an upgrade with a question on every machine where they were edited.
foreach(component metaserver chunkserver client)
  set(top ${CPACK_TEMPORARY_DIRECTORY}/${component})
  file(MAKE_DIRECTORY ${top}/usr/share/shoal)
  file(CHMOD ${top}/usr/share/shoal PERMISSIONS OWNER_READ OWNER_WRITE OWNER_EXECUTE GROUP_READ GROUP_EXECUTE WORLD_READ WORLD_EXECUTE)
  file(RENAME ${top}/etc/shoal/${component}.conf ${top}/usr/share/shoal/${component}.conf)
endforeach()
