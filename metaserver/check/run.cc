#include "metaserver/check/run.h"

#include <fmt/format.h>

#include <algorithm>

#include "common/base/test_cap.h"

namespace shoal::meta {
namespace {

const size_t kKept = TestCap<size_t>(1000);  // findings and mends; beyond that they are counted only
// The kinds of keys in the scratch database.
constexpr KeyKind kScratchName = KeyKind::kDentry, kScratchUse = KeyKind::kBackref;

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

void CheckRun::Deletable(const char* check, const Key& key, std::string what) {
  Mendable(check, key, std::move(what), key, [](const std::string&) { return std::string(); });
}

Status CheckRun::PutScratch(const Key& key, const std::string& value) {
  leveldb::Status put = scratch_->Put(leveldb::WriteOptions(), SliceOf(key), value);
  if (!put.ok()) return Fail(ErrorCode::kIo, "writing temporary data of the check: " + put.ToString());
  return {};
}

Status CheckRun::AddName(InodeId inode, InodeId parent, uint64_t cookie, uint32_t type) {
  pb::DentryRecord name;
  name.set_type(type);
  return PutScratch(Key(kScratchName, inode.value, parent.value, cookie), name.SerializeAsString());
}

RecordCursor<pb::DentryRecord> CheckRun::SortedNames() const { return {scratch(), kScratchName}; }

void CheckRun::NeedFeature(const char* feature, const Key& where) {
  if (!needed_features_.insert(feature).second || std::ranges::count(cluster.features(), std::string(feature)) > 0)
    return;
  Problem("features", where, fmt::format("it needs the feature \"{}\", which the cluster record lacks", feature),
          "restore a backup, and start no older version of Shoal on this metadata");
}

Status CheckRun::AddUse(Use use, uint64_t id) {
  return PutScratch(Key(kScratchUse, static_cast<uint64_t>(use), id, uses_++), "");
}

Result<uint64_t> UseCounts::Of(Use use, uint64_t id) {
  uint64_t count = 0;
  for (cursor_.Seek(Key(kScratchUse, static_cast<uint64_t>(use), id)); cursor_.valid(); cursor_.Next()) ++count;
  if (cursor_.db_status().ok()) return count;
  return Fail(ErrorCode::kIo, "reading temporary data of the check: " + cursor_.db_status().ToString());
}

bool IdWasGiven(const CheckRun& run, uint64_t id, uint64_t bound) {
  uint64_t incarnation = IncarnationOfId(id), number = SerialOfId(id);
  return number < bound && incarnation >= 1 && incarnation <= run.life.incarnation();
}

}  // namespace shoal::meta
