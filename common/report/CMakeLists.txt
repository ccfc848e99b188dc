# Formats the metaserver's answers as text and JSON, for the command line and for the cluster's web page.
add_library(shoal_report STATIC areas.cc balance.cc busiest.cc causes.cc event.cc json.cc numbers.cc policy.cc racks.cc
  server_list.cc standbys.cc status.cc table.cc user_name.cc values.cc)
target_link_libraries(shoal_report PUBLIC shoal_daemon shoal_common nlohmann_json::nlohmann_json PRIVATE OpenSSL::Crypto)
