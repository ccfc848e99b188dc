#include "metaserver/txn/fields.h"

namespace shoal::meta {
namespace {

void ClearInAttr(pb::Attr* attr) {
  attr->clear_lease();
  attr->clear_quota();
  attr->clear_foreign_change();
  attr->clear_xattrs();
  attr->clear_written_elsewhere();
  // Ignore the access time when comparing a replayed response with the original. The time may have been set by a client
  // that has died since, whose requests are not replayed.
  attr->clear_atime_ns();
  attr->clear_copies();
  attr->clear_allocated_bytes();
}

void ClearInExtents(google::protobuf::RepeatedPtrField<pb::Extent>* extents) {
  for (pb::Extent& extent : *extents) {
    extent.clear_blocks();
    // Don't compare a chunk's erasure-coded parts: repairs and moves replace them without changing the chunk's version.
    extent.clear_parts();
    extent.clear_pass();
    extent.clear_write_pass();
    for (pb::Replica& replica : *extent.mutable_replicas()) {
      replica.clear_name();
      replica.clear_address();
      replica.clear_live();
      replica.clear_proof();
    }
  }
}

}  // namespace

std::vector<InodeId> NamedInodes::All() const {
  std::vector<InodeId> ids{InodeId(inode), InodeId(directory), InodeId(new_directory)};
  for (uint64_t id : more) ids.emplace_back(id);
  std::erase(ids, InodeId());
  return ids;
}

NamedInodes InodesOf(const pb::RemoveTreeRequest& r) {
  NamedInodes named{.inode = r.inode(), .directory = r.parent()};
  for (const pb::TreePlace& place : r.places()) named.more.push_back(place.inode());
  return named;
}

void ClearIncidental(pb::AttrResponse* response) {
  response->clear_recipe();
  response->clear_directory();
  ClearInAttr(response->mutable_attr());
  ClearInExtents(response->mutable_extents());
}

void ClearIncidental(pb::OpenResponse* response) {
  response->clear_recipe();
  response->clear_directory();
  response->clear_spacious();
  ClearInAttr(response->mutable_attr());
  ClearInExtents(response->mutable_extents());
}

void ClearIncidental(pb::UnlinkResponse* response) {
  response->clear_recipe();
  response->clear_directory();
  ClearInAttr(response->mutable_attr());
}

void ClearIncidental(pb::RenameResponse* response) {
  response->clear_recipe();
  response->clear_directory();
  response->clear_new_directory();
  ClearInAttr(response->mutable_replaced());
}

void ClearIncidental(pb::GrantWriteResponse* response) {
  response->clear_recipe();
  ClearInExtents(response->mutable_extents());
}

void ClearIncidental(pb::CommitWriteResponse* response) {
  response->clear_recipe();
  ClearInAttr(response->mutable_attr());
}

}  // namespace shoal::meta
