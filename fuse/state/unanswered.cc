#include "fuse/state/unanswered.h"

#include <linux/fuse.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>

namespace shoal::fuse {
namespace {

constexpr size_t kSmallestPage = 4096;

// Returns whether the kernel still waits for the reply to request `unique`. To find out, this answers an INTERRUPT of
// that request with EAGAIN. The kernel returns ENOENT unless the request is pending, and resends the INTERRUPT only if
// there really was one (fuse_dev_do_write() in Linux's fs/fuse/dev.c).
bool IsAwaited(int fuse, uint64_t unique) {
  const fuse_out_header again{.len = sizeof again, .error = -EAGAIN, .unique = unique | 1};
  return write(fuse, &again, sizeof again) >= 0 || errno == EINVAL;
}

bool NeedsAnswer(const fuse_in_header& in) {
  return in.len > 0 && in.opcode != FUSE_FORGET && in.opcode != FUSE_BATCH_FORGET && in.opcode != FUSE_INTERRUPT &&
         in.opcode != FUSE_NOTIFY_REPLY;
}

}  // namespace

Record Unanswered::NewLanding() {
  if (!enabled_) return {};
  Record landing = ledger_.Put(RecordKind::kRequest, fuse_in_header{}, {}, Ledger::kMaxRecord - sizeof(fuse_in_header));
  if (!landing) return landing;
  const std::span<char> bytes = landing.bytes();
  for (size_t end = bytes.size(); end > kSmallestPage; end -= kSmallestPage) bytes[end - 1] = 0;
  return landing;
}

void Unanswered::Keep(Record landing) {
  if (!landing || !NeedsAnswer(landing.body<fuse_in_header>())) return;
  const uint64_t unique = landing.body<fuse_in_header>().unique;
  requests_[unique] = std::move(landing);
}

std::vector<std::string> Unanswered::Inherit(int fuse) {
  std::vector<Record> records = ledger_.Inherit(RecordKind::kRequest);
  std::ranges::sort(records, {}, [](const Record& one) { return one.body<fuse_in_header>().unique; });
  std::vector<std::string> requests;
  for (Record& record : records) {
    const auto& in = record.body<fuse_in_header>();
    if (!NeedsAnswer(in) || !IsAwaited(fuse, in.unique)) continue;
    requests.emplace_back(record.bytes().data(), std::min<size_t>(in.len, record.bytes().size()));
    Keep(std::move(record));
  }
  return requests;
}

}  // namespace shoal::fuse
