// InProcessCluster: a metaserver and chunkservers in this process, for tests.
#pragma once

#include <gtest/gtest.h>

#include <filesystem>
#include <memory>
#include <string>
#include <vector>

#include "chunkserver/server/server.h"
#include "metaserver/server/server.h"
#include "tests/support/eventually.h"
#include "tests/support/held_port.h"
#include "tests/support/temp_dir.h"

namespace shoal::test {

// Real servers on loopback, in one process, under one temporary directory. Owner: the test; everything is called on
// its thread. Ports stay the same when a server is started again. Failures abort the test program.
class InProcessCluster {
 public:
  struct Options {
    int chunkservers = 3;
    uint32_t replicas = 3;
    uint32_t min_copies = 2;
    uint64_t capacity = 8ull << 30;  // of each chunkserver
    std::optional<uint32_t> root_uid = 0;
    Duration sync_interval = 2s;  // of the metaserver
    Duration session_timeout = kSessionTimeout;
    uint32_t slots = MetaServerOptions().slots;
  };
  explicit InProcessCluster(Options options) : options_(options) {
    StartMeta();
    chunk_.resize(static_cast<size_t>(options.chunkservers));
    chunk_ports_.resize(chunk_.size());
    for (size_t i = 0; i < chunk_.size(); ++i) StartChunk(i);
    for (size_t i = 0; i < chunk_.size(); ++i) WaitServing(i);
  }
  InProcessCluster() : InProcessCluster(Options()) {}
  ~InProcessCluster() {
    for (size_t i = 0; i < chunk_.size(); ++i) StopChunk(i);
    StopMeta();
  }

  void StartMeta() {
    MetaServerOptions options;
    options.data_dir = MetaDir();
    options.listen = meta_address();
    options.key = ClusterKey::ForTest();
    options.replicas = options_.replicas;
    options.min_copies = options_.min_copies;
    options.root_uid = options.root_gid = options_.root_uid;
    options.sync_interval = options_.sync_interval;
    options.session_timeout = options_.session_timeout;
    options.slots = options_.slots;
    meta_ = std::make_unique<MetaServer>(std::move(options));
    Status started = meta_->Start();
    if (!started) std::fprintf(stderr, "metaserver: %s\n", ToString(started.error()).c_str());
    CHECK(started.has_value());
  }
  void StopMeta() { meta_.reset(); }
  // A power cut of the metaserver alone: between these two nothing that it does reaches the disk. (Without a sync: see
  // sync_interval.)
  void BeginLosing() {
    std::error_code error;
    do {  // it may delete a file meanwhile
      std::filesystem::remove_all(MetaDir() + ".synced");
      std::filesystem::copy(MetaDir(), MetaDir() + ".synced", std::filesystem::copy_options::recursive, error);
    } while (error == std::errc::no_such_file_or_directory);
    CHECK(!error);
  }
  void CutPowerOfMeta() {
    StopMeta();
    std::filesystem::remove_all(MetaDir());
    std::filesystem::rename(MetaDir() + ".synced", MetaDir());
    StartMeta();
  }

  void StartChunk(size_t i) {
    ChunkServerOptions options;
    std::string path = ChunkDir(i);
    std::filesystem::create_directories(path);
    options.directories.push_back({path, options_.capacity});
    options.listen = Address{"127.0.0.1", chunk_port(i)};
    options.metaservers = {meta_address()};
    options.key = ClusterKey::ForTest();
    options.name = "chunkserver-" + std::to_string(i + 1);
    options.host = options.name;
    chunk_[i] = std::make_unique<ChunkServer>(std::move(options));
    Status started = chunk_[i]->Start();
    if (!started) std::fprintf(stderr, "chunkserver: %s\n", ToString(started.error()).c_str());
    CHECK(started.has_value());
  }
  void StopChunk(size_t i) { chunk_[i].reset(); }
  bool Serving(size_t i) const { return chunk_[i] && chunk_[i]->serving(); }
  // Until the chunkserver is registered and has its lease.
  void WaitServing(size_t i) const {
    CHECK(Eventually([&] { return Serving(i); }));
  }
  size_t chunkservers() const { return chunk_.size(); }
  uint16_t chunk_port(size_t i) const { return chunk_ports_[i].number(); }

  MetaServer& meta() { return *meta_; }
  ChunkServer& chunk(size_t i) { return *chunk_[i]; }
  Address meta_address() const { return Address{"127.0.0.1", meta_port_.number()}; }
  std::string MetaDir() const { return dir_.path() + "/metaserver"; }
  std::string ChunkDir(size_t i) const { return dir_.path() + "/chunkserver-" + std::to_string(i + 1); }
  const std::string& dir() const { return dir_.path(); }

 private:
  Options options_;
  TempDir dir_;
  HeldPort meta_port_;
  std::unique_ptr<MetaServer> meta_;
  std::vector<std::unique_ptr<ChunkServer>> chunk_;
  std::vector<HeldPort> chunk_ports_;
};

}  // namespace shoal::test
