// WriteAdmission: when written bytes are taken, where in the file they go, and who waits for the chunkservers.
#pragma once

#include <memory>
#include <optional>
#include <unordered_map>
#include <vector>

#include "client/cache/lease_keeper.h"
#include "client/cache/open_files.h"
#include "client/write/writer.h"

namespace shoal::client {

// A write is taken when this client holds the exclusive lease (or an append lease that covers it, or the bytes come
// from a mapping whose lease is being given up), nothing is left of what was written under a lost lease, no truncation
// is under way, there is memory and credit, no snapshot is being taken, and, for an append, the end of the file is
// known. From then on it is the Writer's: it is gathered while there is plenty of space, else Write ends when all
// replicas have it.
//
// Owner: EngineImpl; lives on its loop. Errors: kBadHandle, kFileTooBig, kQuota, kReadOnly, kStale
// (FileLease::CheckMappedWrite), kInterrupted when the asker is gone, kCancelled when the engine stops, the
// metaserver's; without plenty of space also those of writing out, such as kNoSpace.
class WriteAdmission {
 public:
  WriteAdmission(Core& core, Writer& writer, MappedStores& stores, OpenFiles& opens, LeaseKeeper& leases)
      : core_(core), writer_(writer), stores_(stores), opens_(opens), leases_(leases) {}

  // Both give the offset at which the bytes stand. Nothing: that would have to wait.
  std::optional<Result<uint64_t>> TryWrite(Handle& handle, uint64_t offset, const Buffer& data, const WriteHow& how);
  Task<Result<uint64_t>> Write(Handle& handle, uint64_t offset, Buffer data, WriteHow how);
  // See Engine::Append.
  Task<Result<uint64_t>> Append(Handle& handle, Buffer record);

 private:
  static constexpr size_t kMaxRecord = 16 << 20;
  // A record on its way to the end of a file. Owner: who appends it, and those who take it along.
  struct Record {
    Buffer bytes;
    const Handle* handle = nullptr;
    std::optional<Result<uint64_t>> begin;  // or why there is none
  };
  using RecordPtr = std::shared_ptr<Record>;
  using Records = std::vector<RecordPtr>;
  Status MayWrite(const Handle& handle, bool mapped) const;
  Records TakeRecords(InodeId inode);
  bool ForgetRecord(InodeId inode, const RecordPtr& record);
  Task<void> AppendAll(StatePtr state, Records records);
  // Whether a write may be answered before the chunkservers have its bytes (FreeSpace). Without a connection nobody
  // would tell when that is over.
  bool MayGather(const Handle& handle, uint64_t offset, size_t bytes, const WriteHow& how) const;
  bool MayNeedCopy(const InodeState& state, uint64_t index) const;
  std::optional<Result<uint64_t>> Take(Handle& handle, uint64_t offset, const Buffer& data, const WriteHow& how);
  Result<uint64_t> Add(Handle& handle, uint64_t offset, const Buffer& data, const WriteHow& how, bool size_known);
  Task<Status> WaitForAdmission(StatePtr state, uint64_t offset, size_t bytes, bool mapped, uint64_t place);

  Core& core_;
  Writer& writer_;
  MappedStores& stores_;
  OpenFiles& opens_;
  LeaseKeeper& leases_;
  std::unordered_map<InodeId, Records> records_;  // that nobody has taken along yet
};

}  // namespace shoal::client
