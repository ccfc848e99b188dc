// ProcessActivity: what each process has done lately, as far as the trash wants to know it (pb::Remover).
#pragma once

#include <deque>
#include <string_view>
#include <unordered_map>

#include "client/base/attr.h"
#include "common/proto/meta.pb.h"

namespace shoal::client {

// A mount knows threads by Cred::process; a library is one process. Times are by the cluster's clock. Owner: Core. No
// errors.
class ProcessActivity {
 public:
  ProcessActivity();

  // `flags` are those of open(2). A shell redirects output before it becomes `rm`, so a file that is merely opened
  // for output does not make its process a writer of other files.
  void Creates(const Cred& cred, int64_t now_ns, int flags, InodeId parent, std::string_view name);
  // Of a directory, link or socket, which programs also use as locks. That makes no writer of other files either.
  void Names(const Cred& cred, int64_t now_ns, InodeId parent, std::string_view name);
  void Opens(const Cred& cred, int64_t now_ns, int flags);
  void Locks(const Cred& cred, int64_t now_ns);  // exclusively
  void Unlocks(const Cred& cred);
  void Lists(const Cred& cred, InodeId directory);
  // Fills in the request's remover.
  void Removes(const Cred& cred, int64_t now_ns, pb::UnlinkRequest* request);

 private:
  // A plain value.
  struct Writing {
    int64_t since_ns = 0, last_ns = 0;
    bool only_output = true;
    uint32_t step = 0;
    std::deque<InodeId> listed;  // the last few, since it wrote
    std::deque<uint64_t> made;   // hashes of its last few new names
  };

  uint32_t ProcessFor(const Cred& cred);
  Writing& Writes(const Cred& cred, int64_t now_ns, bool only_output);
  Writing* Find(const Cred& cred);
  void Sweep(int64_t now_ns);

  const uint64_t salt_;
  std::unordered_map<uint32_t, uint32_t> processes_;  // by thread
  std::unordered_map<uint32_t, Writing> writing_;     // by process
  int64_t swept_ns_ = 0;
};

}  // namespace shoal::client
