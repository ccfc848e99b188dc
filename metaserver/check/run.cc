#include "metaserver/check/run.h"

#include <fmt/format.h>

#include <algorithm>

#include "common/base/test_cap.h"

namespace shoal::meta {
namespace {

const size_t kKept = TestCap<size_t>(1000);  // findings and mends; beyond that they are counted only
constexpr uint64_t kUses = UINT64_MAX;       // begins their keys in the scratch database, behind the names

std::string BigEndian(std::initializer_list<uint64_t> numbers) {
  std::string bytes;
  for (uint64_t n : numbers) {
    for (int shift = 56; shift >= 0; shift -= 8) bytes.push_back(static_cast<char>(n >> shift));
  }
  return bytes;
}

uint64_t NumberAt(const leveldb::Slice& bytes, size_t index) {
  uint64_t n = 0;
  for (size_t i = 0; i < 8; ++i) n = n << 8 | static_cast<uint8_t>(bytes[8 * index + i]);
  return n;
}

}  // namespace

pb::MetaFinding* CheckRun::Note(const char* check, const Key& where, std::string what) {
  ++result.problems;
  if (result.findings.size() >= kKept) return nullptr;
  pb::MetaFinding& finding = result.findings.emplace_back();
  finding.set_check(check);
  finding.set_where(where.ToString());
  finding.set_what(std::move(what));
  return &finding;
}

void CheckRun::Problem(const char* check, const Key& where, std::string what, const char* next) {
  if (pb::MetaFinding* finding = Note(check, where, std::move(what))) finding->set_next(next);
}

void CheckRun::Mendable(const char* check, const Key& where, std::string what, const Key& key, Mend mend) {
  if (result.mends.size() < kKept) result.mends.push_back({key, std::move(mend)});
  pb::MetaFinding* finding = Note(check, where, std::move(what));
  if (!finding) return;
  finding->set_mendable(true);
  finding->set_next("stop the metaserver, then run: shoal meta check --dir DIR --mend");
}

Status CheckRun::AddName(InodeId inode, InodeId parent, uint64_t cookie, uint32_t type) {
  leveldb::Status put =
      scratch_->Put(leveldb::WriteOptions(), BigEndian({inode.value, parent.value, cookie}), BigEndian({type}));
  if (!put.ok()) return Fail(ErrorCode::kIo, "writing temporary data of the check: " + put.ToString());
  return {};
}

void CheckRun::NeedFeature(const char* feature, const Key& where) {
  if (!needed_features_.insert(feature).second || std::ranges::count(cluster.features(), std::string(feature)) > 0)
    return;
  Problem("features", where, fmt::format("it needs the feature \"{}\", which the cluster record lacks", feature),
          "restore a backup, and start no older version of Shoal on this metadata");
}

Status CheckRun::AddUse(Use use, uint64_t id) {
  leveldb::Status put =
      scratch_->Put(leveldb::WriteOptions(), BigEndian({kUses, static_cast<uint64_t>(use), id, uses_++}), "");
  if (!put.ok()) return Fail(ErrorCode::kIo, "writing temporary data of the check: " + put.ToString());
  return {};
}

Result<uint64_t> UseCounts::Of(Use use, uint64_t id) {
  const std::string prefix = BigEndian({kUses, static_cast<uint64_t>(use), id});
  uint64_t count = 0;
  for (it_->Seek(prefix); it_->Valid() && it_->key().starts_with(prefix); it_->Next()) ++count;
  if (it_->status().ok()) return count;
  return Fail(ErrorCode::kIo, "reading temporary data of the check: " + it_->status().ToString());
}

bool NameCursor::valid() const { return it_->Valid() && !it_->value().empty(); }

NameCursor::NameCursor(CheckRun& run) : it_(run.scratch()->NewIterator(leveldb::ReadOptions())) {
  it_->SeekToFirst();
  Load();
}

void NameCursor::Next() {
  it_->Next();
  Load();
}

void NameCursor::Load() {
  if (!valid()) return;
  name_ = {InodeId(NumberAt(it_->key(), 0)), InodeId(NumberAt(it_->key(), 1)), NumberAt(it_->key(), 2),
           static_cast<uint32_t>(NumberAt(it_->value(), 0))};
}

Status NameCursor::status() const {
  if (it_->status().ok()) return {};
  return Fail(ErrorCode::kIo, "reading temporary data of the check: " + it_->status().ToString());
}

bool IdWasGiven(const CheckRun& run, uint64_t id, uint64_t bound) {
  uint64_t incarnation = IncarnationOfId(id), number = SerialOfId(id);
  return number < bound && incarnation >= 1 && incarnation <= run.life.incarnation();
}

}  // namespace shoal::meta
