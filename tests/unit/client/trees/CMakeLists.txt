shoal_test(client_trees_test SOURCES copy_test.cc follow_test.cc move_test.cc restore_test.cc snapshots_test.cc
  undelete_test.cc undo_test.cc LIBS shoal_api shoal_metaserver shoal_chunkserver)
shoal_test(client_area_model_test SOURCES model_test.cc LIBS shoal_api shoal_metaserver shoal_chunkserver TIMEOUT 240)
