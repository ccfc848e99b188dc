// Every key is of a known kind with the right numbers, and its value can be parsed.
#include <fmt/format.h>
#include <google/protobuf/message_lite.h>

#include <map>

#include "common/proto/copies.pb.h"
#include "common/proto/keys.pb.h"
#include "common/proto/mode.pb.h"
#include "common/proto/policy.pb.h"
#include "metaserver/check/invariants.h"

namespace shoal::meta {
namespace {

// How a kind's keys and values look. A plain value.
struct Form {
  size_t numbers;
  const Message* prototype;
};

const std::map<KeyKind, Form>& Forms() {
  static const std::map<KeyKind, Form> forms = {
      {KeyKind::kCommit, {0, &pb::CommitRecord::default_instance()}},
      {KeyKind::kCluster, {0, &pb::ClusterRecord::default_instance()}},
      {KeyKind::kLife, {0, &pb::LifeRecord::default_instance()}},
      {KeyKind::kIdRanges, {0, &pb::IdRanges::default_instance()}},
      {KeyKind::kMode, {0, &pb::ModeRecord::default_instance()}},
      {KeyKind::kBalance, {0, &pb::BalanceRecord::default_instance()}},
      {KeyKind::kClientKey, {1, &pb::ClientKeyRecord::default_instance()}},
      {KeyKind::kPolicy, {1, &pb::PolicyRecord::default_instance()}},
      {KeyKind::kPolicyPause, {0, &pb::PolicyPause::default_instance()}},
      {KeyKind::kInode, {1, &pb::InodeRecord::default_instance()}},
      {KeyKind::kDentry, {2, &pb::DentryBucket::default_instance()}},
      {KeyKind::kXattrs, {1, &pb::XattrsRecord::default_instance()}},
      {KeyKind::kExtent, {2, &pb::ExtentRecord::default_instance()}},
      {KeyKind::kOrphan, {1, &pb::OrphanRecord::default_instance()}},
      {KeyKind::kReap, {1, &pb::ReapRecord::default_instance()}},
      {KeyKind::kTruncate, {1, &pb::TruncateIntent::default_instance()}},
      {KeyKind::kCopies, {1, &pb::CopiesRun::default_instance()}},
      {KeyKind::kCopiesLeft, {3, &pb::CopiesLeft::default_instance()}},
      {KeyKind::kChunk, {1, &pb::ChunkRecord::default_instance()}},
      {KeyKind::kBackref, {3, &pb::BackrefRecord::default_instance()}},
      {KeyKind::kByServer, {2, &pb::ByServerRecord::default_instance()}},
      {KeyKind::kServer, {1, &pb::ServerRecord::default_instance()}},
      {KeyKind::kDrop, {3, &pb::DropRecord::default_instance()}},
      {KeyKind::kWork, {1, &pb::WorkRecord::default_instance()}},
      {KeyKind::kUnknown, {3, &pb::UnknownRecord::default_instance()}},
      {KeyKind::kSession, {1, &pb::SessionRecord::default_instance()}},
      {KeyKind::kSlot, {2, &pb::SlotRecord::default_instance()}},
      {KeyKind::kCopying, {1, &pb::ChunkRecord::default_instance()}},
      {KeyKind::kArea, {1, &pb::AreaRecord::default_instance()}},
      {KeyKind::kSnapshot, {1, &pb::SnapshotRecord::default_instance()}},
      {KeyKind::kRemovedName, {3, &pb::RemovedName::default_instance()}},
      {KeyKind::kSnapshotCounter, {0, &pb::SnapshotCounter::default_instance()}},
      {KeyKind::kFeed, {1, &pb::FeedState::default_instance()}},
      {KeyKind::kFeedRecord, {2, &pb::FeedRecord::default_instance()}},
      {KeyKind::kFeedMove, {3, &pb::FeedMove::default_instance()}},
      {KeyKind::kFeedWriter, {3, &pb::FeedActor::default_instance()}},
      {KeyKind::kOwner, {3, &pb::OwnerRecord::default_instance()}},
      {KeyKind::kInodeVersions, {1, &pb::VersionList::default_instance()}},
      {KeyKind::kDentryVersions, {2, &pb::VersionList::default_instance()}},
      {KeyKind::kXattrsVersions, {1, &pb::VersionList::default_instance()}},
      {KeyKind::kExtentVersions, {2, &pb::VersionList::default_instance()}},
      {KeyKind::kPastInode, {2, &pb::InodeRecord::default_instance()}},
      {KeyKind::kPastDentry, {3, &pb::DentryBucket::default_instance()}},
      {KeyKind::kPastXattrs, {2, &pb::XattrsRecord::default_instance()}},
      {KeyKind::kPastExtent, {3, &pb::ExtentRecord::default_instance()}},
  };
  return forms;
}

std::string KeyInHex(std::string_view bytes) {
  std::string text;
  for (char byte : bytes.substr(0, 40)) text += fmt::format("{:02x}", static_cast<uint8_t>(byte));
  return text;
}

void CheckRecord(CheckRun& run, const Key& key, std::string_view bytes, std::string_view value) {
  auto form = key.empty() ? Forms().end() : Forms().find(key.kind());
  Key head(key.empty() ? KeyKind::kCommit : key.kind());
  bool known = form != Forms().end() && form->second.numbers == key.numbers() && bytes.starts_with(head.view());
  if (!known) {
    run.Problem("records", Key(), fmt::format("this version does not know the key {}", KeyInHex(bytes)),
                "if a newer version of Shoal was used before, use that one; else restore a backup");
    return;
  }
  std::unique_ptr<Message> record(form->second.prototype->New());
  if (!ParseRecord(key, value, record.get())) {
    run.Problem("records", key, "its record can't be parsed", kNext);
    run.incomplete = true;
  }
}

Status CheckRecordsOf(CheckRun& run, const CheckPart& part) {
  Cursor cursor(run.reader(), part.In({}));
  for (; cursor.valid(); cursor.Next()) {
    TRY(run.Step());
    CheckRecord(run, cursor.key(), cursor.key_bytes(), cursor.value());
  }
  if (!cursor.status()) run.unreadable = cursor.db_status().ToString();
  return {};
}

}  // namespace

Status CheckRecords(CheckRun& run) {
  TRY(run.InParts(ScanRange(), &CheckRecordsOf));
  if (!run.unreadable.empty())
    run.Problem("records", Key(), "a part of the metadata can't be read: " + run.unreadable, kNext);
  return {};
}

}  // namespace shoal::meta
