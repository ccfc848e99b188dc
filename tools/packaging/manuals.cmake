# Writes the manual pages and the examples of settings, as the programs tell them:
#   cmake -DBIN=DIR_OF_PROGRAMS -DOUT=DIR -P manuals.cmake
function(ask form file program)
  execute_process(COMMAND ${CMAKE_COMMAND} -E env SHOAL_HELP=${form} ${BIN}/${program} ${ARGN} --help
    OUTPUT_VARIABLE text COMMAND_ERROR_IS_FATAL ANY)
  file(WRITE ${OUT}/${file} "${text}")
endfunction()

# A setting that the packages make.
function(set_in_example file key value)
  file(READ ${OUT}/${file} text)
  string(REGEX REPLACE "\n#${key} = [^\n]*" "\n${key} = ${value}" text "${text}")
  file(WRITE ${OUT}/${file} "${text}")
endfunction()

ask(man8 man8/shoal-metaserver.8 shoal-metaserver)
ask(man8 man8/shoal-etcd.8 shoal-etcd)
ask(man8 man8/shoal-chunkserver.8 shoal-chunkserver)
ask(man1 man1/shoal.1 shoal)
execute_process(COMMAND ${CMAKE_COMMAND} -E env SHOAL_HELP=complete ${BIN}/shoal --help
  OUTPUT_VARIABLE verbs COMMAND_ERROR_IS_FATAL ANY)
string(REGEX REPLACE "\t[^\n]*\n" ";" verbs "${verbs}")
foreach(verb ${verbs})
  string(REPLACE " " ";" words "${verb}")
  string(REPLACE " " "-" name "${verb}")
  ask(man1 man1/shoal-${name}.1 shoal ${words})
endforeach()

# What mount(8) looks for.
file(READ ${OUT}/man1/shoal-mount.1 page)
string(REPLACE "\"SHOAL\\-MOUNT\" 1" "\"MOUNT.FUSE.SHOAL\" 8" page "${page}")
string(REPLACE "\nshoal\\-mount \\- " "\nmount.fuse.shoal, shoal\\-mount \\- " page "${page}")
file(WRITE ${OUT}/man8/mount.fuse.shoal.8 "${page}")
file(READ ${OUT}/man1/shoal-umount.1 page)
string(REPLACE "\"SHOAL\\-UMOUNT\" 1" "\"UMOUNT.FUSE.SHOAL\" 8" page "${page}")
string(REPLACE "\nshoal\\-umount \\- " "\numount.fuse.shoal, shoal\\-umount \\- " page "${page}")
file(WRITE ${OUT}/man8/umount.fuse.shoal.8 "${page}")

# As they are installed.
file(COPY ${OUT}/man1 ${OUT}/man8 DESTINATION ${OUT}/gz)
file(GLOB pages ${OUT}/gz/man?/*)
execute_process(COMMAND gzip -9nf ${pages} COMMAND_ERROR_IS_FATAL ANY)

ask(config etc/metaserver.conf shoal-metaserver)
ask(config etc/chunkserver.conf shoal-chunkserver)
ask(config etc/client.conf shoal mount)
set_in_example(etc/metaserver.conf data /var/lib/shoal/metaserver)
set_in_example(etc/chunkserver.conf data /var/lib/shoal/chunkserver)
