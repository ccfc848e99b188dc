# The cluster's web page, which both the metaserver and `shoal web` serve.
add_library(shoal_web STATIC files.cc overview.cc pages.cc)
target_link_libraries(shoal_web PUBLIC shoal_daemon shoal_common PRIVATE shoal_metaserver shoal_report)
set(web ${CMAKE_CURRENT_SOURCE_DIR})
set(pages ${web}/index.html ${web}/style.css ${web}/app.js)
# files.cc embeds the pages with the assembler's .incbin, and ccache does not notice when such files change. So put
# their checksums on the compiler's command line, and run CMake again when a page changes.
set_property(DIRECTORY APPEND PROPERTY CMAKE_CONFIGURE_DEPENDS ${pages})
set(content "")
foreach(page ${pages})
  file(MD5 ${page} sum)
  string(APPEND content ${sum})
endforeach()
set_source_files_properties(files.cc PROPERTIES
  COMPILE_DEFINITIONS "SHOAL_WEB_DIR=\"${web}\";SHOAL_WEB_CONTENT=${content}" OBJECT_DEPENDS "${pages}")
