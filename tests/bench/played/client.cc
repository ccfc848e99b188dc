#include "tests/bench/played/client.h"

#include <algorithm>

#include "common/base/clock.h"
#include "common/base/log.h"
#include "common/base/raise.h"
#include "common/proto/lease.pb.h"

namespace shoal::played {
namespace {

using client::CallKind;

constexpr Duration kBrowseEvery = 60s;
constexpr uint32_t kSharedLease = 1, kExclusiveLease = 2;  // Attr.lease

}  // namespace

PlayedClient::PlayedClient(EventLoop& loop, client::ClientOptions options, ClientCounts& counts)
    : loop_(loop),
      options_(std::move(options)),
      counts_(counts),
      session_(loop, options_, context_, *this),
      random_(std::hash<std::string>()(options_.name)) {
  context_.key = options_.key;
  context_.name = options_.name;
}

Duration PlayedClient::Around(Duration mean) {
  return Duration(std::uniform_int_distribution<Duration::rep>(0, 2 * mean.count())(random_));
}

void PlayedClient::Count(const Status& outcome) {
  if (outcome) return;
  ++counts_.errors;
  LogError("{}: {}", options_.name, ToString(outcome.error()));
}

Task<void> PlayedClient::Open() {
  const Status started = co_await session_.Start();
  Count(started);
  session_id_ = session_.id();
  counts_.opened += started.has_value();
}

Task<void> PlayedClient::Browse(MadeUpLayout layout) {
  co_await Open();
  for (;;) {
    if (!shared_.contains(kRootInode.value) && !exclusive_.contains(kRootInode.value)) {
      const Result<InodeId> root = co_await LookUp(kRootInode, ".");
      if (!root) Count(Fail(root.error()));
    }
    co_await loop_.Sleep(Around(kBrowseEvery));
    const Status looked = co_await LookAround(layout);
    if (looked || looked.error().code != ErrorCode::kNotFound) Count(looked);
  }
}

Task<Result<InodeId>> PlayedClient::LookUp(InodeId parent, std::string name) {
  pb::LookupRequest request;
  request.set_parent(parent.value);
  request.set_name(name);
  request.set_may_read(true);
  CO_TRY_ASSIGN(const pb::AttrResponse found,
                co_await session_.Call<pb::AttrResponse>(pb::LOOKUP, request, root_, CallKind::kRead));
  Keep(found.attr());
  co_return InodeId(found.attr().inode());
}

Task<Status> PlayedClient::LookAround(MadeUpLayout layout) {
  pb::StatFsRequest space;
  CO_TRY(co_await session_.Call<pb::StatFsResponse>(pb::STAT_FS, space, root_, CallKind::kRead));
  const uint64_t file = std::uniform_int_distribution<uint64_t>(0, layout.files - 1)(random_);
  CO_TRY_ASSIGN(const InodeId directory, co_await LookUp(kRootInode, MadeUpLayout::DirectoryName(file)));
  CO_TRY(co_await LookUp(directory, MadeUpLayout::FileName(file)));
  co_return Status();
}

Task<Result<InodeId>> PlayedClient::MakeDirectory() {
  pb::MkdirRequest request;
  request.set_parent(kRootInode.value);
  request.set_name(options_.name);
  request.set_mode(0755);
  CO_TRY_ASSIGN(const pb::AttrResponse made,
                co_await session_.Call<pb::AttrResponse>(pb::MKDIR, request, root_, CallKind::kMutate));
  co_return InodeId(made.attr().inode());
}

Task<void> PlayedClient::Write(Chain chain, const Duration* pause) {
  co_await Open();
  const Result<InodeId> directory = co_await MakeDirectory();
  if (!directory) co_return Count(Fail(directory.error()));
  for (uint64_t number = 0;; ++number) {
    co_await loop_.Sleep(Around(std::max<Duration>(*pause, 100ms)));
    if (*pause == Duration{0}) continue;
    const SteadyTime begin = Now();
    const Status written = co_await WriteFile(*directory, std::to_string(number), &chain);
    Count(written);
    RaiseTo(counts_.longest_write_ms, static_cast<uint64_t>((Now() - begin) / 1ms));
  }
}

Task<Status> PlayedClient::WriteFile(InodeId directory, std::string name, const Chain* chain) {
  pb::CreateRequest create;
  create.set_parent(directory.value);
  create.set_name(name);
  create.set_mode(0644);
  create.set_exclusive(true);
  CO_TRY_ASSIGN(const pb::OpenResponse made,
                co_await session_.Call<pb::OpenResponse>(pb::CREATE, create, root_, CallKind::kMutate));
  Keep(made.attr());
  const uint64_t inode = made.attr().inode();

  pb::GrantWriteRequest grant;
  grant.set_inode(inode);
  grant.set_count(1);
  CO_TRY_ASSIGN(const pb::GrantWriteResponse granted,
                co_await session_.Call<pb::GrantWriteResponse>(pb::GRANT_WRITE, grant, root_, CallKind::kMutate));
  pb::Extent extent = granted.extents(0);
  while (const std::optional<ServerId> silent = (*chain)(extent)) {
    co_await loop_.Sleep(options_.write_try);
    pb::ReportReplicaRequest report;
    report.set_inode(inode);
    report.set_chunk(extent.chunk());
    report.set_version(extent.version());
    report.set_server(silent->value);
    report.set_reason(static_cast<uint32_t>(ErrorCode::kUnavailable));
    report.set_for_write(true);
    const auto mended =
        co_await session_.Call<pb::ReportReplicaResponse>(pb::REPORT_REPLICA, report, root_, CallKind::kMutate);
    if (mended) extent = mended->extent();
  }
  ++counts_.written;

  pb::CommitWriteRequest commit;
  commit.set_inode(inode);
  commit.set_end(MadeUpLayout::kFileBytes);
  commit.add_written_indices(0);
  commit.add_chunk_ids(extent.chunk());
  commit.set_all_chunks(true);
  pb::WrittenChunk* chunk = commit.add_chunks();
  chunk->set_chunk(extent.chunk());
  chunk->set_blocks(1);
  CO_TRY(co_await session_.Call<pb::CommitWriteResponse>(pb::COMMIT_WRITE, commit, root_, CallKind::kMutate));
  pb::FsyncRequest sync;
  sync.set_inode(inode);
  sync.add_synced_chunks(extent.chunk());
  CO_TRY(co_await session_.Call<pb::FsyncResponse>(pb::FSYNC, sync, root_, CallKind::kMutate));
  co_return Status();
}

void PlayedClient::Keep(const pb::Attr& attr) {
  if (attr.lease() == kSharedLease) shared_.insert(attr.inode());
  if (attr.lease() == kExclusiveLease) exclusive_.insert(attr.inode());
}

void PlayedClient::FillOpen(pb::OpenSessionRequest& request) {
  request.set_leases(true);
  request.mutable_shared()->Add(shared_.begin(), shared_.end());
  request.mutable_exclusive()->Add(exclusive_.begin(), exclusive_.end());
}

void PlayedClient::FillKeepAlive(pb::KeepAliveRequest&) {
  const uint64_t before = std::exchange(session_id_, session_.id());
  counts_.lost_sessions += before != 0 && before != session_id_;
}

void PlayedClient::LeasesLost(bool certain) {
  counts_.lost_leases += certain;
  shared_.clear();
  exclusive_.clear();
}

void PlayedClient::HearRecall(Request request) {
  pb::RecallLeasesRequest recall;
  CHECK(request.Parse(recall).has_value());
  for (const auto& lease : recall.leases()) {
    if (exclusive_.erase(lease.inode()) > 0) shared_.insert(lease.inode());
    if (!lease.keep_shared()) shared_.erase(lease.inode());
  }
  ++counts_.recalls;
  request.Answer(pb::RecallLeasesResponse());
}

}  // namespace shoal::played
