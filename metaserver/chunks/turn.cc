#include "metaserver/chunks/turn.h"

#include "metaserver/placement/replica_list.h"

namespace shoal::meta {

Task<bool> Turn::Await(const Transfer& transfer) {
  if (background_.stopping()) co_return false;
  std::optional<bool> started;
  WaitList woken(background_.loop());
  if (scheduler_.TryStart(transfer)) {
    scheduler_.Enqueue(transfer, [&started, &woken](bool now) {
      started = now;
      woken.WakeAll();
    });
  } else {
    started = true;
  }
  if (!started.has_value()) co_await woken.Wait();
  if (*started) running_ = transfer;
  co_return *started;
}

Task<bool> Turn::AwaitHolders(Driver& driver, TransferKind kind, ChunkId chunk, InstanceId piece) {
  Transfer transfer{kind, chunk};
  const auto record = co_await driver.Read<pb::ChunkRecord>(ChunkKey(chunk));
  if (record && *record) {
    const pb::ReplicaRecord* only = FindPiece(**record, piece);
    for (const pb::ReplicaRecord& one : PiecesOf(**record)) {
      if (!only || only == &one) transfer.targets.emplace_back(one.server());
    }
  }
  if (transfer.targets.empty()) co_return !background_.stopping();
  co_return co_await Await(transfer);
}

void Turn::Take(const Transfer& transfer) {
  scheduler_.Start(transfer);
  running_ = transfer;
}

void Turn::End() {
  if (running_) scheduler_.Finish(*running_);
  running_.reset();
}

}  // namespace shoal::meta
