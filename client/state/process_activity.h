// ProcessActivity: tracks each process's recent file operations, so that undelete can recognize temporary files.
#pragma once

#include <deque>
#include <string_view>
#include <unordered_map>

#include "client/base/attr.h"
#include "common/proto/meta.pb.h"

namespace shoal::client {

// Remembers what each process has recently written, created and listed. A summary (pb::Remover) is sent with the
// process's unlinks and stored in the trash, so that undelete can tell a program that removes its own temporary files
// from a recursive `rm`. A library counts as one process.
// Times are by the metaserver's clock. Owner: Core.
class ProcessActivity {
 public:
  ProcessActivity();

  // Records that the process created a file with the open(2) `flags`. A process that writes files is usually taken to
  // be cleaning up when it removes others. Its first two opens don't count as such writing if they look like output
  // redirections, since a shell opens those before it execs `rm`.
  void Creates(const Cred& cred, int64_t now_ns, int flags, InodeId parent, std::string_view name);
  // Records that the process created a directory, link or special file, which programs also use as locks. If the
  // process removes this name later, that counts as its own cleanup. Unlike Creates, this does not affect how its
  // removals of other names are judged.
  void Names(const Cred& cred, int64_t now_ns, InodeId parent, std::string_view name);
  void Opens(const Cred& cred, int64_t now_ns, int flags);
  void Locks(const Cred& cred, int64_t now_ns);  // records that the process asks for an exclusive lock
  void Unlocks(const Cred& cred);
  void Lists(const Cred& cred, InodeId directory);
  // Fills in `request->remover` with the identity and recent activity of the process that removes the name.
  void Removes(const Cred& cred, int64_t now_ns, pb::UnlinkRequest* request);

 private:
  // The recent activity of one process that has written or created something.
  struct Writing {
    int64_t since_ns = 0, last_ns = 0;
    bool only_output = true;
    uint32_t step = 0;
    std::deque<InodeId> listed;  // the directories that the process has listed most recently, since its last write
    std::deque<uint64_t> made;   // hashes of the names that the process has created most recently
  };

  Writing& Writes(const Cred& cred, int64_t now_ns, bool only_output);
  Writing* Find(const Cred& cred);
  void Sweep(int64_t now_ns);

  const uint64_t salt_;
  std::unordered_map<uint32_t, Writing> writing_;  // keyed by process id
  int64_t swept_ns_ = 0;
};

}  // namespace shoal::client
