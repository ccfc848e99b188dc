#include "metaserver/writes/tree_chunks.h"

#include <sys/stat.h>

#include "common/base/checksum.h"
#include "common/base/limits.h"
#include "common/base/test_cap.h"

namespace shoal::meta {
namespace {

const size_t kTreePage = TestCap<size_t>(128);

}  // namespace

Task<Result<std::vector<FileChunk>>> TreeChunks::Next() {
  Key first;
  NumberPage numbers;
  if (inodes_.empty()) {
    first = scans_.back();
    scans_.pop_back();
    CO_TRY_ASSIGN(numbers, co_await ScanNumbers(store_, first, kTreePage, snapshot_ != 0));
    if (numbers.next != NumberPage::kEnd) scans_.emplace_back(first.kind(), first.number(0), numbers.next);
  }
  Page page;
  auto read = [&](View& view) {
    page = {};
    view.ReadAtUnlisted(snapshot_);
    return inodes_.empty() ? ReadScanned(view, first, numbers, &page) : ReadInodes(view, &page);
  };
  CO_TRY(co_await driver_.Execute(read));
  inodes_ = std::move(page.inodes);
  digest_ += page.digest;
  scans_.insert(scans_.end(), page.scans.begin(), page.scans.end());
  co_return std::move(page.chunks);
}

Status TreeChunks::ReadInodes(View& view, Page* page) const {
  for (const InodeId id : inodes_) {
    view.Want<pb::InodeRecord>(InodeKey(id));
    view.Want<pb::ExtentRecord>(ExtentKey(id, 0));
  }
  for (const InodeId id : inodes_) {
    TRY_ASSIGN(const pb::InodeRecord* inode, view.GetInode(id));
    if (!inode) continue;
    if (S_ISDIR(inode->mode())) {
      page->scans.push_back(DentryKey(id, 0));
      const int64_t changed_ns = inode->ctime_ns();
      if (!snapshot_) page->digest += Checksum(&changed_ns, sizeof changed_ns, id.value);
    } else if (inode->size() > kChunkSize) {
      page->scans.push_back(ExtentKey(id, 0));
    } else {
      TRY(ReadExtent(view, id, 0, page));
    }
  }
  return {};
}

Status TreeChunks::ReadScanned(View& view, const Key& first, const NumberPage& numbers, Page* page) {
  const InodeId id(first.number(0));
  if (first.kind() == KeyKind::kExtent) {
    for (const uint64_t index : numbers.numbers) view.Want<pb::ExtentRecord>(ExtentKey(id, index));
    for (const uint64_t index : numbers.numbers) {
      TRY(ReadExtent(view, id, index, page));
    }
    return {};
  }
  for (const uint64_t number : numbers.numbers) view.Want<pb::DentryBucket>(DentryKey(id, number));
  for (const uint64_t number : numbers.numbers) {
    TRY_ASSIGN(const pb::DentryBucket* bucket, view.Get<pb::DentryBucket>(DentryKey(id, number)));
    if (!bucket) continue;
    for (const pb::DentryRecord& entry : bucket->entries()) page->inodes.emplace_back(entry.inode());
  }
  return {};
}

Status TreeChunks::ReadExtent(View& view, InodeId file, uint64_t index, Page* page) {
  TRY_ASSIGN(const pb::ExtentRecord* extent, view.GetExtent(file, index));
  if (extent) page->chunks.push_back({file, ChunkId(extent->chunk())});
  return {};
}

}  // namespace shoal::meta
