// WriteAdmission: decides when a write is accepted, at which offset, and whether it waits for the chunkservers.
#pragma once

#include <memory>
#include <optional>
#include <unordered_map>
#include <vector>

#include "client/cache/lease_keeper.h"
#include "client/cache/open_files.h"
#include "client/write/writer.h"

namespace shoal::client {

// Holds a write back until all of these are true:
// - The client has the file's exclusive lease, or an append or range lease that covers the write, or the write comes
// from an
//   mmap whose lease is being returned.
// - No data remains that was buffered under a lost lease.
// - No truncation is under way, and no snapshot is being taken.
// - There is enough buffer memory, and enough quota is reserved for this client.
// - For an append, and with WriteHow::if_size, the file's size is known.
//
// The write then goes to the Writer. Normally it is only buffered. If MayGather forbids that, as when the cluster is
// short of space, Write returns when all replicas have it.
//
// Owner: EngineImpl; runs on its event loop. Errors: kBadHandle, kFileTooBig, kQuota, kReadOnly, kStale (see
// FileLease::CheckMappedWrite), kInterrupted if the caller has stopped waiting, kCancelled if the client is stopping,
// kIo if a file lock was lost, and the metaserver's errors. A write that is not buffered also returns the errors of
// storing it, such as kNoSpace.
class WriteAdmission {
 public:
  WriteAdmission(Core& core, Writer& writer, MappedStores& stores, OpenFiles& opens, LeaseKeeper& leases)
      : core_(core), writer_(writer), stores_(stores), opens_(opens), leases_(leases) {}

  // Both write `data` and return the file offset at which it was placed. TryWrite returns nullopt, without writing, if
  // it would have to wait.
  std::optional<Result<uint64_t>> TryWrite(Handle& handle, uint64_t offset, const Buffer& data, const WriteHow& how);
  Task<Result<uint64_t>> Write(Handle& handle, uint64_t offset, Buffer data, WriteHow how);
  // Appends `record` to the file, atomically if it has at most 16 MiB, and returns its offset. See Engine::Append.
  Task<Result<uint64_t>> Append(Handle& handle, Buffer record);
  // Truncates the file without a request, as part of the writes that are buffered, and returns its attributes. Returns
  // nullopt, and changes nothing, if the metaserver must do it.
  std::optional<Attr> TryTruncate(const Handle& handle, uint64_t size);
  // Returns whether a write to the file's chunk number `index` may first have to copy the chunk, because it is
  // erasure-coded or shared with a clone or snapshot. The copy needs up to a whole chunk of unreserved space and may
  // fail, so such a write is not acknowledged until it is stored.
  bool MayNeedCopy(const InodeState& state, uint64_t index) const;

 private:
  static constexpr size_t kMaxRecord = 16 << 20;
  // One pending append. Shared by the Append call that queued it and the call that sends it as part of a batch.
  struct Record {
    Buffer bytes;
    const Handle* handle = nullptr;
    std::optional<Result<uint64_t>> begin;  // once done: the record's offset in the file, or the error
  };
  using RecordPtr = std::shared_ptr<Record>;
  using Records = std::vector<RecordPtr>;
  Status MayWrite(const Handle& handle, bool mapped) const;
  Records TakeRecords(InodeId inode);
  bool ForgetRecord(InodeId inode, const RecordPtr& record);
  Task<void> AppendAll(StatePtr state, Records records);
  // Returns whether a write may be buffered, that is, acknowledged before the chunkservers have it. That needs ample
  // free space (FreeSpace), and a connection to the metaserver, without which the client would not learn that space has
  // run low. Also, no snapshot may be in preparation, and the write must not need a copy-on-write of its chunk.
  bool MayGather(const Handle& handle, uint64_t offset, size_t bytes, const WriteHow& how) const;
  std::optional<Result<uint64_t>> Take(Handle& handle, uint64_t offset, const Buffer& data, const WriteHow& how);
  Result<uint64_t> Add(Handle& handle, uint64_t offset, const Buffer& data, const WriteHow& how, bool size_known);
  bool HasLease(const Handle& handle, uint64_t offset, size_t bytes, const WriteHow& how) const;
  Task<Status> WaitForAdmission(const Handle* handle, FileLease::Range write, const WriteHow* how, SteadyTime until);

  Core& core_;
  Writer& writer_;
  MappedStores& stores_;
  OpenFiles& opens_;
  LeaseKeeper& leases_;
  std::unordered_map<InodeId, Records> records_;  // queued appends that are not yet in a batch, by file
};

}  // namespace shoal::client
