// Computes which servers hold the chunks of a benchmark's synthetic files, so that a simulated chunkserver need not
// store a list of its replicas.
#pragma once

#include <fmt/format.h>

#include <string>

#include "common/base/ids.h"

namespace shoal {

// The placement of synthetic files. Each file has one chunk, with three copies in three racks. Files, servers and
// copies are numbered from 0. A *stripe* is a run of as many consecutive files as there are servers. In each stripe,
// every server holds one first, one second and one third copy.
struct MadeUpLayout {
  static constexpr uint32_t kCopies = 3, kServersPerRack = 10, kFileBytes = 4096;
  static constexpr uint32_t kFewestServers = (kCopies + 1) * kServersPerRack;
  static constexpr uint64_t kPerDirectory = 1000;

  uint64_t files = 0;    // the number of files; must be a multiple of `servers`
  uint32_t servers = 0;  // the number of chunkservers; if 0, the files are empty and have no chunks

  bool IsValid() const { return servers >= kFewestServers && files > 0 && files % servers == 0; }
  uint64_t stripes() const { return files / servers; }

  static std::string DirectoryName(uint64_t file) { return fmt::format("from-{}", file - file % kPerDirectory); }
  static std::string FileName(uint64_t file) { return fmt::format("document-{:07}.txt", file); }
  static std::string ServerName(uint32_t server) { return fmt::format("played-{:04}", server); }
  static std::string RackName(uint32_t server) { return fmt::format("rack-{:03}", server / kServersPerRack); }
  static ChunkId ChunkOf(uint64_t file) { return ChunkId(IdOfIncarnation(1, 1 + file)); }
  static InstanceId InstanceOf(uint64_t file, uint32_t copy) {
    return InstanceId(IdOfIncarnation(1, 1 + file * kCopies + copy));
  }

  uint32_t ServerOf(uint64_t file, uint32_t copy) const { return (file + Distance(file / servers, copy)) % servers; }
  uint64_t FileOf(uint32_t server, uint64_t stripe, uint32_t copy) const {
    return stripe * servers + (server + servers - Distance(stripe, copy)) % servers;
  }

 private:
  // Returns how many server numbers lie from a chunk's first copy to copy `copy`. The distance varies with the stripe
  // (a run of `servers` files), so that each server shares chunks with many others.
  uint32_t Distance(uint64_t stripe, uint32_t copy) const {
    const uint32_t third = servers / kCopies;
    const uint64_t scattered = (stripe * kCopies + copy) * 0x9e3779b97f4a7c15 >> 32;
    return copy == 0 ? 0 : copy * third + scattered % (third - kServersPerRack + 1);
  }
};

}  // namespace shoal
