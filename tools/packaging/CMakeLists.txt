# What a production system needs beside the programs: units, manual pages, completion, settings; and Debian packages of all.
# Each install() of the project names its COMPONENT, which is a package: metaserver, chunkserver, client, dev, python.
include(GNUInstallDirs)

# Manual pages and examples of settings come from the programs themselves.
set(told ${CMAKE_CURRENT_BINARY_DIR}/told)
add_custom_command(OUTPUT ${told}/stamp
  COMMAND ${CMAKE_COMMAND} -E rm -rf ${told}
  COMMAND ${CMAKE_COMMAND} -DBIN=${CMAKE_RUNTIME_OUTPUT_DIRECTORY} -DOUT=${told} -P ${CMAKE_CURRENT_SOURCE_DIR}/manuals.cmake
  COMMAND ${CMAKE_COMMAND} -E touch ${told}/stamp
  DEPENDS shoal shoal-metaserver shoal-etcd shoal-chunkserver manuals.cmake
  VERBATIM)
add_custom_target(manuals ALL DEPENDS ${told}/stamp)

install(DIRECTORY ${told}/gz/man1 DESTINATION ${CMAKE_INSTALL_MANDIR} COMPONENT client)
install(FILES ${told}/gz/man8/mount.fuse.shoal.8.gz ${told}/gz/man8/umount.fuse.shoal.8.gz
  DESTINATION ${CMAKE_INSTALL_MANDIR}/man8 COMPONENT client)
install(FILES ${told}/etc/client.conf DESTINATION /etc/shoal COMPONENT client)
install(FILES completion/shoal.bash DESTINATION share/bash-completion/completions RENAME shoal COMPONENT client)
install(FILES completion/shoal.zsh DESTINATION share/zsh/vendor-completions RENAME _shoal COMPONENT client)
install(FILES completion/shoal.fish DESTINATION share/fish/vendor_completions.d COMPONENT client)
install(FILES logrotate DESTINATION /etc/logrotate.d RENAME shoal COMPONENT client)
install(FILES examples/mnt-shoal.mount DESTINATION share/doc/shoal-client/examples COMPONENT client)

# One unit for the usual chunkserver of a machine, and one for several: shoal-chunkserver@b reads chunkserver-b.conf.
set(units ${CMAKE_CURRENT_BINARY_DIR}/systemd)
configure_file(systemd/shoal-metaserver.service ${units}/shoal-metaserver.service COPYONLY)
set(INSTANCE "")
set(DESCRIBED "")
configure_file(systemd/shoal-chunkserver.service.in ${units}/shoal-chunkserver.service @ONLY)
set(INSTANCE "-%i")
set(DESCRIBED " %i")
configure_file(systemd/shoal-chunkserver.service.in ${units}/shoal-chunkserver@.service @ONLY)
install(FILES ${units}/shoal-metaserver.service systemd/shoal-etcd.service DESTINATION lib/systemd/system COMPONENT metaserver)
install(FILES systemd/shoal-monitor.service DESTINATION lib/systemd/system COMPONENT client)
install(FILES ${told}/gz/man8/shoal-etcd.8.gz DESTINATION ${CMAKE_INSTALL_MANDIR}/man8 COMPONENT metaserver)
install(FILES ${units}/shoal-chunkserver.service ${units}/shoal-chunkserver@.service DESTINATION lib/systemd/system COMPONENT chunkserver)

# That of the commit at which CMake ran last; tools/package always runs it.
execute_process(COMMAND bash ${PROJECT_SOURCE_DIR}/tools/version --package
  OUTPUT_VARIABLE CPACK_PACKAGE_VERSION OUTPUT_STRIP_TRAILING_WHITESPACE COMMAND_ERROR_IS_FATAL ANY)

execute_process(COMMAND bash ${PROJECT_SOURCE_DIR}/tools/version --wire
  OUTPUT_VARIABLE WIRE_VERSION OUTPUT_STRIP_TRAILING_WHITESPACE COMMAND_ERROR_IS_FATAL ANY)
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${PROJECT_SOURCE_DIR}/common/rpc/rpc.h)
set(executable OWNER_READ OWNER_WRITE OWNER_EXECUTE GROUP_READ GROUP_EXECUTE WORLD_READ WORLD_EXECUTE)
set(preinst ${CMAKE_CURRENT_BINARY_DIR}/preinst)
configure_file(debian/preinst.in ${preinst} @ONLY FILE_PERMISSIONS ${executable})

# What Debian's policy asks of each package.
# Who builds packages maintains them: as dch(1), it takes their name and address from the environment.
set(CPACK_PACKAGE_CONTACT "The Shoal authors <nobody@shoal.invalid>")
if(DEFINED ENV{DEBEMAIL} AND DEFINED ENV{DEBFULLNAME})
  set(CPACK_PACKAGE_CONTACT "$ENV{DEBFULLNAME} <$ENV{DEBEMAIL}>")
endif()
string(TIMESTAMP RELEASED "%a, %d %b %Y %H:%M:%S +0000" UTC)  # or SOURCE_DATE_EPOCH, if it is set
configure_file(debian/changelog.in ${CMAKE_CURRENT_BINARY_DIR}/changelog @ONLY)
configure_file(${PROJECT_SOURCE_DIR}/client/libshoal.3 ${CMAKE_CURRENT_BINARY_DIR}/libshoal.3 COPYONLY)
execute_process(COMMAND gzip -9nf ${CMAKE_CURRENT_BINARY_DIR}/changelog ${CMAKE_CURRENT_BINARY_DIR}/libshoal.3 COMMAND_ERROR_IS_FATAL ANY)
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/libshoal.3.gz DESTINATION ${CMAKE_INSTALL_MANDIR}/man3 COMPONENT dev)
foreach(component metaserver chunkserver client dev python)
  string(REPLACE shoal-dev libshoal-dev package shoal-${component})
  string(REPLACE shoal-python python3-shoal package ${package})
  install(FILES debian/copyright ${CMAKE_CURRENT_BINARY_DIR}/changelog.gz DESTINATION share/doc/${package} COMPONENT ${component})
endforeach()

install(FILES debian/lintian/client DESTINATION share/lintian/overrides RENAME shoal-client COMPONENT client)
install(FILES debian/lintian/dev DESTINATION share/lintian/overrides RENAME libshoal-dev COMPONENT dev)

# What is called in libraries is looked up at the start, and can't be changed later.
foreach(target shoal shoal-metaserver shoal-etcd shoal-chunkserver mount.fuse.shoal libshoal)
  target_link_options(${target} PRIVATE -Wl,-z,now)
endforeach()

set(CPACK_DEBIAN_FILE_NAME DEB-DEFAULT)
set(CPACK_DEBIAN_PACKAGE_SHLIBDEPS ON)
# A compiler that is not the system's has a newer libstdc++, which the packages then bring along (debian/runtime).
execute_process(COMMAND ${CMAKE_CXX_COMPILER} -print-file-name=libstdc++.so
  OUTPUT_VARIABLE runtime OUTPUT_STRIP_TRAILING_WHITESPACE COMMAND_ERROR_IS_FATAL ANY)
file(REAL_PATH ${runtime} runtime)
if(NOT runtime MATCHES "^(/usr)?/lib(64)?/([^/]+-linux-[^/]+/)?[^/]+$" AND NOT CMAKE_CROSSCOMPILING)
  set(CPACK_SHOAL_RUNTIME ${runtime})
endif()
foreach(SERVER metaserver chunkserver)
  set(MARKS "")
  if(SERVER STREQUAL metaserver)
    set(MARKS "# Its marks: not below /var/lib/shoal, which may be a disk of its own.\nd /var/lib/shoal-marks 0750 shoal shoal")
  endif()
  configure_file(systemd/tmpfiles.conf.in ${units}/tmpfiles-${SERVER}.conf @ONLY)
  install(FILES systemd/sysusers.conf DESTINATION lib/sysusers.d RENAME shoal-${SERVER}.conf COMPONENT ${SERVER})
  install(FILES ${units}/tmpfiles-${SERVER}.conf DESTINATION lib/tmpfiles.d RENAME shoal-${SERVER}.conf COMPONENT ${SERVER})
  install(FILES ${told}/gz/man8/shoal-${SERVER}.8.gz DESTINATION ${CMAKE_INSTALL_MANDIR}/man8 COMPONENT ${SERVER})
  install(FILES ${told}/etc/${SERVER}.conf DESTINATION /etc/shoal COMPONENT ${SERVER})
  set(control ${CMAKE_CURRENT_BINARY_DIR}/${SERVER})
  foreach(script postinst prerm postrm)
    configure_file(debian/${script}.in ${control}/${script} @ONLY FILE_PERMISSIONS ${executable})
  endforeach()
  string(TOUPPER ${SERVER} upper)
  set(CPACK_DEBIAN_${upper}_PACKAGE_NAME shoal-${SERVER})
  set(CPACK_DEBIAN_${upper}_PACKAGE_CONTROL_EXTRA ${preinst} ${control}/postinst ${control}/prerm ${control}/postrm)
endforeach()
file(WRITE ${CMAKE_CURRENT_BINARY_DIR}/client/conffiles "/etc/logrotate.d/shoal\n")
# Programs run with all later versions of the library. CPack would list the private libstdc++ too.
file(WRITE ${CMAKE_CURRENT_BINARY_DIR}/client/shlibs "libshoal 0 shoal-client (>= ${CPACK_PACKAGE_VERSION})\n")
set(CPACK_DEBIAN_CLIENT_PACKAGE_CONTROL_EXTRA ${CMAKE_CURRENT_BINARY_DIR}/client/conffiles
  ${CMAKE_CURRENT_BINARY_DIR}/client/shlibs ${preinst}
  ${CMAKE_CURRENT_SOURCE_DIR}/debian/client/postinst ${CMAKE_CURRENT_SOURCE_DIR}/debian/client/prerm
  ${CMAKE_CURRENT_SOURCE_DIR}/debian/client/postrm)

set(sysusers "systemd | systemd-standalone-sysusers, systemd | systemd-standalone-tmpfiles")
set(CPACK_DEBIAN_METASERVER_PACKAGE_DEPENDS "${sysusers}, shoal-client (= ${CPACK_PACKAGE_VERSION})")
set(CPACK_DEBIAN_METASERVER_PACKAGE_SUGGESTS etcd-server)  # only standbys need it
set(CPACK_DEBIAN_CHUNKSERVER_PACKAGE_DEPENDS "${sysusers}")
set(CPACK_DEBIAN_CHUNKSERVER_PACKAGE_RECOMMENDS shoal-client)
set(CPACK_DEBIAN_CLIENT_PACKAGE_NAME shoal-client)
set(CPACK_DEBIAN_CLIENT_PACKAGE_RECOMMENDS fuse3)  # only mounts need it
set(CPACK_DEBIAN_DEV_PACKAGE_NAME libshoal-dev)
set(CPACK_DEBIAN_DEV_PACKAGE_DEPENDS "shoal-client (= ${CPACK_PACKAGE_VERSION})")
set(CPACK_DEBIAN_DEV_PACKAGE_SECTION libdevel)
set(CPACK_DEBIAN_DEV_PACKAGE_CONTROL_EXTRA ${preinst})
# The Python package as pip would install it, but with the library of shoal-client.
set(python ${CMAKE_SOURCE_DIR}/client/python)
set(OLDEST_PYTHON 3.11)  # older than the wheel's, as this package is for Debian 12's own Python
configure_file(${python}/METADATA.in ${CMAKE_CURRENT_BINARY_DIR}/python/METADATA @ONLY)
install(DIRECTORY ${python}/shoal DESTINATION lib/python3/dist-packages COMPONENT python
  FILES_MATCHING PATTERN *.py PATTERN py.typed PATTERN lib EXCLUDE PATTERN __pycache__ EXCLUDE)
install(FILES ${CMAKE_CURRENT_BINARY_DIR}/python/METADATA ${python}/entry_points.txt
  DESTINATION lib/python3/dist-packages/shoal-${CPACK_PACKAGE_VERSION}.dist-info COMPONENT python)
set(CPACK_DEBIAN_PYTHON_PACKAGE_NAME python3-shoal)
set(CPACK_DEBIAN_PYTHON_PACKAGE_SECTION python)
set(CPACK_DEBIAN_PYTHON_PACKAGE_ARCHITECTURE all)
set(CPACK_DEBIAN_PYTHON_PACKAGE_DEPENDS "python3 (>= ${OLDEST_PYTHON}), shoal-client (= ${CPACK_PACKAGE_VERSION})")
set(CPACK_DEBIAN_PYTHON_PACKAGE_SUGGESTS python3-fsspec)
set(CPACK_DEBIAN_PYTHON_PACKAGE_CONTROL_EXTRA ${preinst} ${CMAKE_CURRENT_SOURCE_DIR}/debian/python/postinst ${CMAKE_CURRENT_SOURCE_DIR}/debian/python/prerm)

set(about "Shoal is a distributed file system. It cuts files into chunks, keeps several
checksummed copies of each on different machines, and makes new ones when a
machine or a disk fails.
")
set(CPACK_COMPONENT_METASERVER_DESCRIPTION "Shoal file system: the metaserver\n${about}
This server has the names, and places the chunks. A cluster has one, or three
of which one serves.")
set(CPACK_COMPONENT_CHUNKSERVER_DESCRIPTION "Shoal file system: a chunkserver\n${about}
This is the server that keeps copies of chunks on the disks of its machine.")
set(CPACK_COMPONENT_CLIENT_DESCRIPTION "Shoal file system: mount, command line, library\n${about}
Every machine needs this that uses the files of a cluster, or looks after it.")
set(CPACK_COMPONENT_DEV_DESCRIPTION "Shoal file system: files to build programs with libshoal\n${about}
These are the headers for C and C++, what CMake and pkg-config read, and the Go
package.")
set(CPACK_COMPONENT_PYTHON_DESCRIPTION "Shoal file system: Python package\n${about}
With it Python uses the files of a cluster without a mount, and so do fsspec,
pandas and the like.")

set(CPACK_GENERATOR DEB)
set(CPACK_PACKAGE_NAME shoal)
set(CPACK_DEBIAN_PACKAGE_SECTION admin)
set(CPACK_DEBIAN_PACKAGE_CONTROL_STRICT_PERMISSION ON)
set(CPACK_DEB_COMPONENT_INSTALL ON)
set(CPACK_COMPONENTS_ALL metaserver chunkserver client dev python)
set(CPACK_COMPONENTS_GROUPING IGNORE)
set(CPACK_SET_DESTDIR ON)  # some files do not lie below the prefix: /etc, /sbin
set(CPACK_INSTALL_PREFIX /usr)
set(CPACK_STRIP_FILES ON)
set(CPACK_PRE_BUILD_SCRIPTS ${CMAKE_CURRENT_SOURCE_DIR}/debian/staged.cmake)
include(CPack)
