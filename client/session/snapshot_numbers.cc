#include "client/session/snapshot_numbers.h"

#include <sys/stat.h>

#include <algorithm>

#include "common/rpc/methods.h"

namespace shoal::client {
namespace {

// The same in every process and version, unlike the hashes of containers.
uint64_t Scramble(uint64_t bits) {
  for (int round = 0; round < 2; ++round) bits = (bits ^ bits >> 32) * 0x9e3779b97f4a7c15ull;
  return bits ^ bits >> 32;
}

std::unexpected<Error> SnapshotsAreReadOnly() { return Fail(ErrorCode::kReadOnly, "snapshots are read-only"); }

}  // namespace

void SnapshotNumbers::UseIncarnation(uint32_t incarnation) {
  first_prefix_ = std::max<uint64_t>(kLowestPrefix, (uint64_t{incarnation} + 1) << (kSerialBits - 32));
}

void SnapshotNumbers::Inherit(JournalEntry entry) {
  const PrefixRecord& record = entry.As<PrefixRecord>();
  meanings_[static_cast<uint32_t>(record.prefix)] = {{record.snapshot, InodeId(record.entry)},
                                                     static_cast<uint32_t>(record.high)};
  records_.push_back(std::move(entry));
}

Status SnapshotNumbers::CheckRoom() const {
  if (first_prefix_ + 4 * kMaxPrefixes > kPrefixEnd)
    return Fail(ErrorCode::kNotSupported, "the cluster's incarnation leaves no inode numbers for snapshots");
  if (meanings_.size() >= kMaxPrefixes)
    return Fail(ErrorCode::kTooLarge, "this client has used up its inode numbers for snapshots: mount again");
  return {};
}

InodeId SnapshotNumbers::NumberOf(View view, InodeId real) {
  if (view.snapshot == 0 || !real) return real;
  if (first_prefix_ + 4 * kMaxPrefixes > kPrefixEnd) return {};
  const Meaning meaning{view, static_cast<uint32_t>(real.value >> 32)};
  for (uint64_t hash = Scramble(Scramble(Scramble(view.snapshot) + view.entry.value) + meaning.high);; ++hash) {
    const uint64_t prefix = first_prefix_ + hash % (kPrefixEnd - first_prefix_);
    const auto [known, fresh] = meanings_.try_emplace(static_cast<uint32_t>(prefix), meaning);
    if (fresh && journal_)
      records_.push_back(journal_->Add(PrefixRecord{prefix, view.snapshot, view.entry.value, meaning.high}));
    if (known->second == meaning) return InodeId(prefix << 32 | (real.value & UINT32_MAX));
  }
}

const SnapshotNumbers::Meaning* SnapshotNumbers::Find(InodeId number) const {
  if (number.value >> 32 < first_prefix_) return nullptr;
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
