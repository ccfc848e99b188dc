#include "metaserver/survey/fsck.h"

#include <algorithm>

#include "common/base/test_cap.h"
#include "metaserver/survey/certainty.h"

namespace shoal::meta {
namespace {

const int kFsckFiles = TestCap<int>(200);  // named in one answer
constexpr size_t kFsckNameBytes = 256 << 10;
const int kMaxRanges = TestCap<int>(100);  // of one file

}  // namespace

FsckVisitor::FsckVisitor(const Chunkservers& servers, const KnownDamage& damage, const PolicyTable& policies)
    : servers_(servers), damage_(damage), policies_(policies) {
  for (int i = 0; i <= pb::LOST; i++) {
    totals_.add_files_by_safety(0);
    totals_.add_chunks_by_safety(0);
  }
}

Status FsckVisitor::BeginPage(const pb::FsckRequest&, pb::FsckResponse* response) {
  health_ = std::make_unique<ClusterHealth>(servers_, damage_, policies_);
  if (not_known_.empty()) not_known_ = WhyNotKnown(KnowledgeOf(servers_, damage_));
  response_ = response;
  bytes_ = 0;
  return {};
}

void FsckVisitor::EndPage(const FileWalk& walk, pb::FsckResponse* response) {
  totals_.set_directories(walk.directories());
  totals_.set_others(walk.others());
  *response->mutable_totals() = totals_;
  response->set_not_known(not_known_);
  response->set_repeats(walk.may_repeat() || may_repeat());
}

void FsckVisitor::BeginHeldFile(const std::string& label, InodeId inode, const pb::InodeRecord& record) {
  file_.Clear();
  file_.set_path(label);
  file_.set_inode(inode.value);
  file_.set_size(record.size());
}

std::string* FsckVisitor::ReportedPath() { return IsTrouble(file_.safety()) ? file_.mutable_path() : nullptr; }

void FsckVisitor::BeginFile(const std::string& path, InodeId inode, const pb::InodeRecord& record) {
  BeginHeldFile(path, inode, record);
  totals_.set_files(totals_.files() + 1);
  totals_.set_bytes(totals_.bytes() + record.size());
}

void FsckVisitor::Chunk(uint64_t index, ChunkId chunk, const pb::ChunkRecord& record) {
  pb::Safety safety = health_->Judge(chunk, record);
  if (IsFirstVisit(chunk, record)) {
    totals_.set_chunks(totals_.chunks() + 1);
    totals_.set_chunks_by_safety(safety, totals_.chunks_by_safety(safety) + 1);
  }
  file_.set_safety(std::max(file_.safety(), safety));
  if (!IsTrouble(safety)) return;
  auto blocks = health_->LostBlocksOf(chunk);
  if (safety != pb::LOST || blocks.empty()) blocks = {{0, kChunkSize / kBlockSize - 1}};
  for (auto [first, last] : blocks) {
    uint64_t begin = index * kChunkSize + uint64_t{first} * kBlockSize;
    uint64_t end = index * kChunkSize + (uint64_t{last} + 1) * kBlockSize;
    if (begin < file_.size()) AddRange(begin, std::min(end, file_.size()), safety);
  }
}

void FsckVisitor::EndFile() {
  totals_.set_files_by_safety(file_.safety(), totals_.files_by_safety(file_.safety()) + 1);
  if (!IsTrouble(file_.safety())) return;
  bytes_ += file_.ByteSizeLong();
  response_->add_files()->Swap(&file_);
}

bool FsckVisitor::Full() const { return response_->files_size() >= kFsckFiles || bytes_ >= kFsckNameBytes; }

void FsckVisitor::AddRange(uint64_t begin, uint64_t end, pb::Safety safety) {
  int n = file_.ranges_size();
  if (n > 0) {
    pb::CheckedRange* last = file_.mutable_ranges(n - 1);
    if (last->offset() + last->length() == begin && last->safety() == safety) {
      last->set_length(end - last->offset());
      return;
    }
  }
  if (n >= kMaxRanges) {
    file_.set_ranges_left_out(file_.ranges_left_out() + 1);
    return;
  }
  pb::CheckedRange* range = file_.add_ranges();
  range->set_offset(begin);
  range->set_length(end - begin);
  range->set_safety(safety);
}

}  // namespace shoal::meta
