#include "client/session/snapshot_numbers.h"

#include <sys/stat.h>

#include <algorithm>

#include "common/rpc/methods.h"

namespace shoal::client {
namespace {

// Hashes `bits`. Unlike the hash functions of containers, it gives the same result in every process and version.
uint64_t Scramble(uint64_t bits) {
  for (int round = 0; round < 2; ++round) bits = (bits ^ bits >> 32) * 0x9e3779b97f4a7c15ull;
  return bits ^ bits >> 32;
}

std::unexpected<Error> SnapshotsAreReadOnly() { return Fail(ErrorCode::kReadOnly, "snapshots are read-only"); }

}  // namespace

void SnapshotNumbers::UseIncarnation(uint32_t incarnation) {
  const uint64_t unreached = (uint64_t{incarnation} + 1) << (kSerialBits - 32);
  for (Prefixes* some : {&small_, &large_}) some->first = std::max(some->first, unreached);
}

void SnapshotNumbers::Inherit(JournalEntry entry) {
  const PrefixRecord& record = entry.As<PrefixRecord>();
  meanings_[static_cast<uint32_t>(record.prefix)] = {{record.snapshot, InodeId(record.entry)},
                                                     static_cast<uint32_t>(record.high)};
  records_.push_back(std::move(entry));
}

Status SnapshotNumbers::CheckRoom() const {
  if (large_.size() < 4 * kMaxPrefixes)
    return Fail(ErrorCode::kNotSupported, "the cluster's incarnation leaves no inode numbers for snapshots");
  if (meanings_.size() >= kMaxPrefixes)
    return Fail(ErrorCode::kTooLarge, "this client has used up its inode numbers for snapshots: mount again");
  return {};
}

InodeId SnapshotNumbers::NumberOf(View view, InodeId real) {
  if (view.snapshot == 0 || !real) return real;
  if (large_.size() < 4 * kMaxPrefixes) return {};
  const Meaning meaning{view, static_cast<uint32_t>(real.value >> 32)};
  // Choose the inode number's upper 32 bits (the prefix) for `meaning`.
  uint64_t prefix = small_.size() > 0 ? Probe(small_, meaning) : 0;
  if (!meanings_.contains(static_cast<uint32_t>(prefix)) && meanings_.size() >= small_.size() / 4 * 3)
    prefix = Probe(large_, meaning);
  const bool fresh = meanings_.try_emplace(static_cast<uint32_t>(prefix), meaning).second;
  if (fresh && journal_)
    records_.push_back(journal_->Add(PrefixRecord{prefix, view.snapshot, view.entry.value, meaning.high}));
  return InodeId(prefix << 32 | (real.value & UINT32_MAX));
}

uint64_t SnapshotNumbers::Probe(Prefixes among, const Meaning& meaning) const {
  for (uint64_t hash = Scramble(Scramble(Scramble(meaning.view.snapshot) + meaning.view.entry.value) + meaning.high);;
       ++hash) {
    const uint64_t prefix = among.first + hash % among.size();
    const auto known = meanings_.find(static_cast<uint32_t>(prefix));
    if (known == meanings_.end() || known->second == meaning) return prefix;
  }
}

const SnapshotNumbers::Meaning* SnapshotNumbers::Find(InodeId number) const {
  if (number.value >> 32 < small_.first) return nullptr;
  const auto found = meanings_.find(static_cast<uint32_t>(number.value >> 32));
  return found == meanings_.end() ? nullptr : &found->second;
}

SnapshotNumbers::View SnapshotNumbers::ViewOf(InodeId number) const {
  const Meaning* meaning = Find(number);
  return meaning ? meaning->view : View();
}

InodeId SnapshotNumbers::RealOf(InodeId number) const {
  const Meaning* meaning = Find(number);
  return meaning ? InodeId(uint64_t{meaning->high} << 32 | (number.value & UINT32_MAX)) : number;
}

Status SnapshotNumbers::CheckLive(InodeId number) const {
  if (IsVirtual(number)) return SnapshotsAreReadOnly();
  return {};
}

Status SnapshotNumbers::CheckMethod(pb::Method method, View view) {
  if (!HasTrait(method, kReadsSnapshots)) return SnapshotsAreReadOnly();
  if (view.snapshot == SnapshotInode::kList)
    return Fail(ErrorCode::kInvalidArgument, ".snapshots only lists snapshots: name one of them");
  return {};
}

uint64_t SnapshotNumbers::Hide(InodeId number, View* view) const {
  if (IsVirtual(number)) *view = ViewOf(number);
  return RealOf(number).value;
}

uint64_t SnapshotNumbers::Show(View view, uint64_t real, uint32_t mode) {
  if (!S_ISDIR(mode)) view.entry = {};
  return NumberOf(view, InodeId(real)).value;
}

void SnapshotNumbers::ShowEntries(View view, pb::ReadDirResponse* response) {
  for (pb::DirEntry& entry : *response->mutable_entries()) entry.set_inode(Show(view, entry.inode(), entry.type()));
  response->set_parent(Show(view, response->parent(), S_IFDIR));
}

}  // namespace shoal::client
