#include "chunkserver/ops/build_source.h"

#include <algorithm>
#include <cstring>

#include "chunkserver/ops/service.h"
#include "common/base/log.h"

namespace shoal {
namespace {

constexpr Duration kHolderConnectTimeout = 2s, kHolderTimeout = 10s, kHolderBackgroundTimeout = 20s;
// Erasure coding of up to this many bytes runs directly on the event loop. That is acceptable because the loop also
// verifies the checksums of writes of this size.
constexpr size_t kComputedOnLoop = kMaxIo;

}  // namespace

BuildSource::BuildSource(Service& service, Peers& peers, Node& node, WorkQueue& arithmetic,
                         const pb::BuildRequest& request)
    : loop_(service.loop()),
      peers_(peers),
      arithmetic_(arithmetic),
      chunk_(request.source().chunk()),
      version_(request.source().version()),
      background_(request.background()) {
  const pb::Extent& extent = request.source();
  for (const pb::Replica& place : extent.has_coding() ? extent.parts() : extent.replicas()) {
    Holder& holder = holders_[extent.has_coding() ? place.part() : static_cast<uint32_t>(holders_.size() + 1)];
    holder.place = place;
    holder.own = {&service, node.store->Find(chunk_, InstanceId{place.instance()})};
    holder.avoided = !place.live();
    if (place.address().empty()) holder.reached = Fail(ErrorCode::kUnavailable, "the server is down");
    // A source on this server is read locally, never over a connection.
    if (place.server() != 0 && place.server() == node.server)
      holder.reached = Fail(ErrorCode::kNoReplica, "it has no such replica or part");
  }
}

std::vector<uint32_t> BuildSource::InOrder(uint64_t rotation) const {
  std::vector<uint32_t> numbers;
  for (const auto& [number, holder] : holders_) numbers.push_back(number);
  std::ranges::sort(numbers, {}, [&](uint32_t number) {
    return std::pair(!holders_.at(number).own.replica, (number + rotation) % holders_.size());
  });
  return numbers;
}

PartSource::Standing BuildSource::StandingOf(uint32_t number) const {
  const auto found = holders_.find(number);
  if (found == holders_.end()) return Standing::kGone;
  return found->second.avoided ? Standing::kLastResort : Standing::kGood;
}

template <typename Message>
Message BuildSource::RequestTo(const Holder& holder) const {
  Message request;
  request.set_chunk(chunk_.value);
  request.set_version(version_.value);
  request.set_instance(holder.place.instance());
  request.set_part(holder.place.part());
  return request;
}

template <typename Response>
Task<Result<Typed<Response>>> BuildSource::Call(Holder* holder, pb::Method method,
                                                const google::protobuf::MessageLite& request) {
  if (closed_) co_return Fail(ErrorCode::kCancelled, "it is no longer needed");
  if (!holder->reached) co_return Fail(holder->reached.error());
  const std::string address = holder->place.address();
  auto connection = co_await peers_.Get(address, 0, kHolderConnectTimeout);
  if (!connection) {
    holder->reached = Fail(ErrorCode::kUnavailable, connection.error().message);
    co_return Fail(holder->reached.error());
  }
  const Duration timeout = background_ ? kHolderBackgroundTimeout : kHolderTimeout;
  auto call = CallTyped<Response>(*connection, method, request, Payload(), timeout);
  auto reply = co_await call;
  if (!reply && reply.error().code == ErrorCode::kTimeout) holder->reached = Fail(reply.error());
  co_return reply;
}

std::unexpected<Error> BuildSource::Failed(Holder& holder, Error why) {
  holder.avoided |= !IsDamage(why.code);
  // A source that has answered before and is now missing was probably moved, so don't treat its blocks as lost.
  if (why.code == ErrorCode::kNoReplica && holder.answered) why.code = ErrorCode::kNotReady;
  why.message = fmt::format("chunkserver {}: {}", holder.place.name(), why.message);
  return Fail(std::move(why));
}

Task<Result<PartBlocks>> BuildSource::Read(PartRange range) {
  Holder& holder = holders_.at(range.part);
  auto request = RequestTo<pb::ReadChunkRequest>(holder);
  request.set_offset(range.first * kBlockSize);
  request.set_length(range.count * kBlockSize);
  request.set_background(background_);
  auto read = holder.own.replica ? holder.own.ReadChunk(request)
                                 : Call<pb::ReadChunkResponse>(&holder, pb::READ_CHUNK, request);
  auto reply = co_await read;
  if (!reply) co_return Failed(holder, std::move(reply).error());
  holder.answered = true;
  PartBlocks blocks;
  blocks.data = std::move(reply->payload);
  blocks.checksums.assign(reply->message.checksums().begin(), reply->message.checksums().end());
  co_return blocks;
}

Task<Result<std::vector<uint64_t>>> BuildSource::ReadTable(uint32_t number) {
  Holder& holder = holders_.at(number);
  auto request = RequestTo<pb::ReadTableRequest>(holder);
  request.set_trim(true);
  auto read = holder.own.replica ? holder.own.ReadTable(request)
                                 : Call<pb::ReadTableResponse>(&holder, pb::READ_TABLE, request);
  auto reply = co_await read;
  if (!reply) co_return Failed(holder, std::move(reply).error());
  Result<std::vector<uint64_t>> table = EntriesOf(*reply);
  if (!table) co_return Failed(holder, std::move(table).error());
  holder.answered = true;
  const pb::OverwriteTimes& times = reply->message.times();
  times_.set_overwritten_ns(std::max(times_.overwritten_ns(), times.overwritten_ns()));
  times_.set_cut_ns(std::max(times_.cut_ns(), times.cut_ns()));
  co_return table;
}

void BuildSource::NoteWrong(PartRange range) {
  Holder& holder = holders_.at(range.part);
  if (std::exchange(holder.avoided, true)) return;
  LogWarning("chunkserver {} has sent blocks of chunk {:016x} that do not match the writer's checksums",
             holder.place.name(), chunk_.value);
}

Task<void> BuildSource::Compute(size_t bytes, FunctionRef<void()> work) {
  if (bytes <= kComputedOnLoop) {
    work();
    co_return;
  }
  OnQueue compute(loop_, arithmetic_, [&] {
    work();
    return true;
  });
  co_await compute;
}

}  // namespace shoal
