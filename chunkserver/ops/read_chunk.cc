// READ_CHUNK: returns blocks of a replica with their checksums. Data in the page cache is normally read on the event
// loop; other reads go to the disk's threads.
#include <fmt/format.h>

#include "chunkserver/ops/service.h"

namespace shoal {

// Returns the replica's open file, if it has the version and the erasure-coded part number that `content` asks for.
// Returns kWouldBlock if the file is not open.
Result<std::shared_ptr<ReplicaFile>> Service::FileFor(Replica& replica, Content content) {
  // Version zero is for recoveries, which may also read a replica that was taken out of service.
  const ReplicaUse use = content.version ? ReplicaUse::kRead : ReplicaUse::kOpen;
  TRY_ASSIGN(Replica::File file, replica.FileFor(use, content.version));
  if (replica.part != content.part) {
    auto name = [](uint32_t part) { return part ? fmt::format("part {}", part) : "a whole replica"; };
    return Fail(ErrorCode::kNoReplica,
                fmt::format("this server has {} of the chunk, not {}", name(replica.part), name(content.part)));
  }
  return file;
}

Task<Result<std::shared_ptr<ReplicaFile>>> Service::OpenFor(std::shared_ptr<Replica> replica, Content content,
                                                            Requester who) {
  Result<std::shared_ptr<ReplicaFile>> file = FileFor(*replica, content);
  for (int attempt = 0; !file && file.error().code == ErrorCode::kWouldBlock && attempt < 8; ++attempt) {
    Status loaded = co_await EnsureLoaded(replica, who);
    if (!loaded) co_return Fail(std::move(loaded).error());
    file = FileFor(*replica, content);
  }
  if (!file && file.error().code == ErrorCode::kWouldBlock) {
    co_return Fail(ErrorCode::kOverloaded, "the limit of open files is reached");
  }
  co_return file;
}

static bool IsInDoubt(Replica& replica, const ReplicaFile& file, uint32_t offset, uint32_t length) {
  return file.InDoubt(offset / kBlockSize, (offset + length) / kBlockSize) || replica.all_in_doubt();
}

Task<Result<ReadBlocks>> Service::ReadBlocksOf(std::shared_ptr<Replica> replica, Content content, uint32_t offset,
                                               uint32_t length, bool verify, bool certain, DiskQueue::Priority priority,
                                               Requester who) {
  Result<std::shared_ptr<ReplicaFile>> opened = co_await OpenFor(replica, content, who);
  if (!opened) co_return Fail(std::move(opened).error());
  std::shared_ptr<ReplicaFile> file = std::move(*opened);
  verify |= file->in_doubt();
  if (certain && file->in_doubt() && IsInDoubt(*replica, *file, offset, length)) {
    Error why{ErrorCode::kNotReady, "the data may be outdated until a recovery"};
    node_.store->trust().ReportDoubt(replica, why);
    co_return Fail(std::move(why));
  }
  // If `certain` is set, fails the read when the replica may be an outdated copy. Applied after the read, because
  // reading can reveal that another program has overwritten the file.
  auto vouched = [&](Result<ReadBlocks> read) -> Result<ReadBlocks> {
    Status trusted = node_.store->trust().CheckTrusted(replica, *file);
    if (certain && !trusted) return Fail(std::move(trusted).error());
    // A recovery ends the doubt before it has raised the version, and holds reads off until then. Its result may be a
    // shorter file, of which the reader hears only with the new version.
    if (certain && read) {
      TRY(replica->Check(ReplicaUse::kOpen, content.version));
    }
    return read;
  };
  // Bypass the page cache for the first large read of uncached data, which may never be read again.
  DirectIo* direct = &replica->disk.direct_io();
  if (!direct->Suits(length) || !file->IsFirstColdRead(offset, length)) direct = nullptr;
  if (std::shared_lock io(replica->io, std::try_to_lock); io.owns_lock() && !direct) {
    auto cached = file->Read(offset, length, ReplicaFile::Wait::kNo, verify);
    if (cached) {
      node_.metrics.reads_cached.Add();
      co_return vouched(std::move(cached));
    }
    // After any error, fall through to the disk thread. It repeats the read, and a real fault is handled then.
  }
  if (replica->disk.work().Refuses(who, priority)) {
    node_.metrics.overloaded.Add();
    co_return Fail(ErrorCode::kOverloaded, "too many requests are waiting for the disk");
  }
  OnQueue read(loop_, replica->disk.work().ToRead(replica->chunk, priority).By(who), [&] {
    backlog_.WaitForRoom();
    std::shared_lock io(replica->io);
    Result<ReadBlocks> cold = file->Read(offset, length, ReplicaFile::Wait::kYes, verify, nullptr, direct);
    const uint32_t region = RegionOf(offset / kBlockSize);
    if (cold && length < kRegionBytes && replica->disk.misses().Repeats(replica->chunk, region)) file->Prefetch(region);
    backlog_.Add(length);
    return cold;
  });
  Result<ReadBlocks> blocks = co_await read;
  backlog_.Take(length);
  if (!blocks && (blocks.error().code == ErrorCode::kCorrupt || blocks.error().code == ErrorCode::kIo)) {
    node_.store->trust().Judge(replica, blocks.error());
  }
  if (!blocks && blocks.error().code == ErrorCode::kCorrupt) {
    OnQueue again(loop_, replica->disk.work().For(replica->chunk).By(who), [&]() -> Result<ReadBlocks> {
      const bool mended = node_.store->trust().Mend(replica, *file);
      std::shared_lock io(replica->io);
      if (mended) blocks = file->Read(offset, length, ReplicaFile::Wait::kYes, verify);
      if (blocks || !content.part || !content.unproven_too) return std::move(blocks);
      Result<ReadBlocks> unproven = file->ReadUnproven(offset, length);
      return std::move(unproven ? unproven : blocks);
    });
    blocks = co_await again;
  }
  if (!blocks && blocks.error().code == ErrorCode::kNotReady) node_.store->trust().ReportDoubt(replica, blocks.error());
  co_return vouched(std::move(blocks));
}

static Status CheckRange(uint32_t offset, uint32_t length) {
  bool good = offset % kBlockSize == 0 && length % kBlockSize == 0 && length > 0 && length <= kMaxIo &&
              uint64_t{offset} + length <= kChunkSize;
  if (good) return {};
  return Fail(
      ErrorCode::kInvalidArgument,
      fmt::format("can't read {}+{}: the range must be whole blocks inside the chunk, at most 1 MiB", offset, length));
}

Task<void> Service::ReadChunk(Request request) {
  auto start = std::chrono::steady_clock::now();
  pb::ReadChunkRequest message;
  Status ok = request.Parse(message);
  if (ok) ok = node_.lease.Check(node_.metrics);
  if (ok) ok = CheckRange(message.offset(), message.length());
  std::shared_ptr<Replica> replica;
  if (ok) ok = FindFor(request, message, true, &replica);
  if (!ok) {
    request.AnswerError(ok.error());
    co_return;
  }
  // Clients verify checksums themselves, but blocks that another chunkserver will store are verified here before they
  // are sent. Only clients are refused data that may be outdated: a chunkserver knows which of those blocks it may use
  // (see Copying).
  bool verify = request.connection()->peer_role() == pb::ROLE_CHUNKSERVER;
  const Content content{.version = ChunkVersion{message.version()}, .part = message.part(), .unproven_too = true};
  const auto priority = message.background() ? DiskQueue::Priority::kBackground : DiskQueue::Priority::kClient;
  const Requester who = RequesterOf(*request.connection(), message.origin());
  Result<ReadBlocks> blocks =
      co_await ReadBlocksOf(replica, content, message.offset(), message.length(), verify, !verify, priority, who);
  ok = node_.lease.Check(node_.metrics);
  if (!blocks || !ok) {
    request.AnswerError(blocks ? ok.error() : blocks.error());
    co_return;
  }
  node_.metrics.reads.Add();
  node_.metrics.read_bytes.Add(message.length());
  pb::ReadChunkResponse response;
  response.mutable_checksums()->Add(blocks->checksums.begin(), blocks->checksums.end());
  response.set_suspect(verify && replica->suspect());
  Payload payload;
  payload.push_back(std::move(blocks->data));
  if (!verify) {
    const auto took = std::chrono::steady_clock::now() - start;
    node_.metrics.read_latency.Record(took);
    node_.traffic.CountRead(*request.connection(), ChunkId{message.chunk()}, message.length(), took);
  }
  request.Answer(response, std::move(payload));
}

}  // namespace shoal
