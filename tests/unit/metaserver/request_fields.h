// Test helpers that find and set the integer fields of client requests through protobuf reflection.
#pragma once

#include <google/protobuf/descriptor.h>
#include <google/protobuf/message.h>

#include <algorithm>
#include <map>
#include <set>
#include <sstream>

#include "metaserver/txn/call.h"

namespace shoal::meta {

using Field = google::protobuf::FieldDescriptor;
using FieldPath = std::vector<const Field*>;

// The integer fields that need no access check as inode numbers: for each message type, the field names, separated by
// spaces.
inline const std::map<std::string, std::string> kNoInodes = {
    {"Atime", "atime_ns"},
    {"Ranges", "offset length stride count"},
    {"BlameRequest", "from to"},
    {"Caller",
     "slot sequence uid gid groups early after now_ns capabilities mapped_users mapped_groups snapshot root generation "
     "tops"},
    {"ChangesPlace", "holder key"},
    {"CloneRangeRequest", "source_snapshot source_index index length"},
    {"CommitWriteRequest",
     "end nonzero_end mtime_ns written_indices chunk_ids expected_change expected_foreign_change editors"},
    // `spare_chunk` is used only if the session may write that chunk.
    {"CreateRequest", "mode open_flags umask spare_chunk open_id"},
    {"CreateSnapshotRequest", "token timeout_ms"},
    {"DeleteSnapshotRequest", "number"},
    {"EmptyTrashRequest", "before_ns"},
    {"FallocateRequest", "mode offset length"},
    {"FeedCursor", "feed restore record after_ns"},
    {"FindExtentRequest", "first_index"},
    {"FsyncRequest", "synced_chunks"},
    {"GetCreditRequest", "bytes files"},
    {"GetExtentsRequest", "first_index count"},
    {"GetLockRequest", "owner"},
    {"GrantWriteRequest", "first_index count expected_change expected_foreign_change"},
    {"HandedIn", "txn method"},
    {"KeepAliveRequest", "keys"},
    {"LinkRequest", "change"},
    {"ListChangesRequest", "from to"},
    {"ListOwnersRequest", "after"},
    {"ListSnapshotsRequest", "after"},
    {"LockOwnerState", "owner"},
    {"LockRange", "start end pid"},
    {"MkdirRequest", "mode umask"},
    {"MknodRequest", "mode rdev umask"},
    {"Opening", "slot sequence"},
    {"OpenRequest", "flags open_id"},
    // `running` and `writing` have inodes, but they are ignored unless the session has them open.
    {"OpenSessionRequest", "seen_txn durable_txn kept_txn generation running writing"},
    {"OwnerLimits", "max_bytes max_files"},
    {"ReadDirRequest", "cookie max_entries max_bytes"},
    {"ReadFeedRequest", "since_ns user wait_ms"},
    {"Remover", "process writing_since_ns step"},
    {"RemoveXattrRequest", "change"},
    {"RenameRequest", "flags replaced_change committed_size committed_mtime_ns"},
    {"RenameSnapshotRequest", "number"},
    {"ReportReplicaRequest", "index chunk version server reason"},
    {"SetAreaRequest", "trash_keep_ns max_bytes max_files feed_keep_ns feed_max_bytes"},
    {"SetAttrRequest", "mode uid gid size atime_ns mtime_ns ctime_ns change"},
    {"SetLockRequest", "owner wait_id cancel"},
    {"SetOwnerQuotaRequest", "owner"},
    {"SetXattrRequest", "flags change"},
    {"SnapshotRetention", "daily weekly monthly"},
    {"SnapshotSchedule", "every_ns keep_ns"},
    // These only identify a trash entry; access to the entry's directory is checked.
    {"TrashId", "area removed_ns inode snapshot"},
    {"TreePlace", "cookie"},
    {"UnlinkRequest", "change"},
    {"Unreachable", "reason"},
    {"WrittenChunk", "index chunk blocks"},
};

inline bool IsInteger(const Field& field) {
  const Field::CppType type = field.cpp_type();
  return type == Field::CPPTYPE_UINT64 || type == Field::CPPTYPE_INT64 || type == Field::CPPTYPE_UINT32 ||
         type == Field::CPPTYPE_INT32;
}

inline void FindIntegers(const google::protobuf::Descriptor& message, const FieldPath& above,
                         std::vector<FieldPath>* found) {
  for (int i = 0; i < message.field_count(); ++i) {
    const Field* field = message.field(i);
    // Avoids endless recursion in a message type that contains itself.
    if (std::ranges::count(above, field) > 0) continue;
    FieldPath path = above;
    path.push_back(field);
    if (IsInteger(*field)) found->push_back(path);
    if (field->message_type()) FindIntegers(*field->message_type(), path, found);
  }
}

inline std::string PathText(const FieldPath& path) {
  std::string text = path.front()->containing_type()->name();
  for (const Field* field : path) text += "." + field->name();
  return text;
}

inline std::set<std::string> NoInodes() {
  std::set<std::string> names;
  for (const auto& [message, fields] : kNoInodes) {
    std::istringstream words(fields);
    for (std::string field; words >> field;) names.insert(message + "." + field);
  }
  return names;
}

inline google::protobuf::Message& RequestOf(Call& call) {
  return dynamic_cast<google::protobuf::Message&>(call.request());
}

inline void PutNumber(google::protobuf::Message* at, const FieldPath& path, uint64_t number) {
  for (const Field* field : path) {
    const google::protobuf::Reflection& reflection = *at->GetReflection();
    if (field != path.back()) {
      at = field->is_repeated() ? reflection.AddMessage(at, field) : reflection.MutableMessage(at, field);
    } else if (field->is_repeated()) {
      reflection.AddUInt64(at, field, number);
    } else {
      reflection.SetUInt64(at, field, number);
    }
  }
}

}  // namespace shoal::meta
