// How the Reader reads erasure-coded chunks.
#include "client/read/race.h"
#include "common/base/log.h"

namespace shoal::client {

// Fetches the parts of one erasure-coded chunk from the chunkservers for a StripeReader. Shared by that StripeReader
// and its requests.
class Reader::Parts final : public PartSource {
 public:
  // `tried` is the number of a part whose read has just failed or is slow, so that it is used last; 0 for none.
  Parts(Reader& reader, StatePtr state, uint64_t index, LocationPtr location, uint32_t tried)
      : reader_(reader), state_(std::move(state)), index_(index), location_(std::move(location)), tried_(tried) {}

  Standing StandingOf(uint32_t part) const override {
    if (!PlaceOf(part).server) return Standing::kGone;
    const bool doubtful = part == tried_ || reader_.IsSecondChoice(location_->chunk, PlaceOf(part));
    return doubtful ? Standing::kLastResort : Standing::kGood;
  }

  Task<Result<PartBlocks>> Read(PartRange range) override {
    if (PlaceOf(range.part).address.empty()) co_return Fail(ErrorCode::kUnavailable, "its chunkserver is down");
    const auto race = std::make_shared<Race>(reader_.core_.loop, state_, index_, location_, range);
    race->is_input = true;
    reader_.StartTurn(race, range.part - 1);
    while (!race->won && race->running > 0) {
      const auto alarm = reader_.WakeAfter(race, reader_.core_.options.hedge_after);
      co_await race->changed.Wait();
      reader_.GiveUpIdle(*race);
    }
    race->abandoned = true;
    if (!race->won) co_return Fail(race->failures.front().second);
    PartBlocks blocks{std::move(race->bytes), std::move(race->checksums)};
    co_return blocks;
  }

  Task<Result<std::vector<uint64_t>>> ReadTable(uint32_t part) override {
    return reader_.AskForTable(state_->reader, location_, &PlaceOf(part));
  }

  void NoteWrong(PartRange range) override {
    Core& core = reader_.core_;
    const ReplicaPlace& place = PlaceOf(range.part);
    core.checksum_mismatches.Add();
    LogWarning("chunk {:016x} from {}: part {} does not match the writer's checksums", location_->chunk.value,
               place.address, range.part);
    reader_.NoteBad(location_->chunk, place);
    if (std::shared_ptr<Connection> connection = core.servers.Live(place.address))
      core.tasks.Spawn(
          reader_.Verify(connection, location_, &place, range.first * kBlockSize, range.count * kBlockSize));
    core.tasks.Spawn(reader_.ReportBad(state_, index_, location_, place.server, ErrorCode::kChecksumMismatch));
  }

  Task<void> Compute(size_t bytes, FunctionRef<void()> work) override {
    auto run = [&work] {
      work();
      return true;
    };
    if (reader_.core_.workers.Suits(bytes)) co_await reader_.core_.workers.Run(&run);
    else work();
  }

 private:
  const ReplicaPlace& PlaceOf(uint32_t part) const { return location_->coded->parts[part - 1]; }

  Reader& reader_;
  const StatePtr state_;
  const uint64_t index_;
  const LocationPtr location_;
  const uint32_t tried_;
};

StripeReader Reader::StripeReaderFor(StatePtr state, uint64_t index, const LocationPtr& location, uint32_t tried) {
  const Stripe& stripe = *location->coded->stripe;
  return {core_.loop,
          core_.tasks,
          stripe,
          std::make_shared<Parts>(*this, std::move(state), index, location, tried),
          {.timeout = core_.options.hedge_after,
           .rotation = static_cast<uint32_t>(location->chunk.value + core_.rotation),
           .slot = tables_.SlotFor(location->chunk, stripe)}};
}

// Reads bytes [begin, end) of an erasure-coded chunk. Returns fewer bytes if the range extends past the chunk's last
// block with data.
Task<Result<Payload>> Reader::ReadCoded(StatePtr state, uint64_t index, LocationPtr location, uint32_t begin,
                                        uint32_t end) {
  CO_TRY_ASSIGN(const Stripe stripe, location->coded->stripe);
  const uint32_t first = begin / kBlockSize;
  const std::vector<PartRange> ranges = stripe.RangesOf(first, (end - 1) / kBlockSize + 1 - first);
  std::vector<Result<Buffer>> results(ranges.size());
  TaskGroup others(core_.loop);
  for (size_t i = 1; i < ranges.size(); ++i) others.Spawn(ReadPart(state, index, location, ranges[i]), &results[i]);
  if (!ranges.empty()) results[0] = co_await ReadPart(state, index, location, ranges[0]);
  co_await others.Join();
  Payload payload;
  for (const Result<Buffer>& blocks : results) {
    if (!blocks) co_return Fail(blocks.error());
    const uint32_t skip = begin % kBlockSize;
    const uint32_t size = std::min(static_cast<uint32_t>(blocks->size()) - skip, end - begin);
    payload.push_back(blocks->Slice(skip, size));
    begin += size;
  }
  co_return payload;
}

// Reads a range of one part of an erasure-coded chunk. If the part's server fails or is slow, also reconstructs the
// range from the other parts, and returns the result that arrives first.
Task<Result<Buffer>> Reader::ReadPart(StatePtr state, uint64_t index, LocationPtr location, PartRange range) {
  const Stripe& stripe = *location->coded->stripe;
  const ReplicaPlace& place = location->coded->parts[range.part - 1];
  const auto race = std::make_shared<Race>(core_.loop, state, index, location, range);
  if (const StripeTable table = tables_.Find(location->chunk, stripe)) {
    const auto first = table->begin() + stripe.BeginOf(range.part) + range.first;
    race->checksums.assign(first, first + range.count);
  }
  hedges_.CountRead();
  const SteadyTime began = Core::Now();
  if (!IsSecondChoice(location->chunk, place)) StartTurn(race, range.part - 1);
  for (bool tried_others = false; !race->won;) {
    const Duration idle = GiveUpIdle(*race), timeout = core_.options.hedge_after;
    if (!tried_others && (ShallDecode(*race, place, idle) || ShallOvertake(*race, began))) {
      tried_others = true;
      core_.tasks.Spawn(Decode(race, range));
      continue;
    }
    // Reconstruction from the other parts fails if the chunk's checksums can't be fetched, but reading the wanted part
    // from its own server may still work. So try that if it has not been tried yet.
    if (race->undecoded && race->turns.empty() && !place.address.empty() && !tables_.Find(location->chunk, stripe))
      StartTurn(race, range.part - 1);
    if (race->running == 0 && !race->decoding) break;
    const auto alarm = WakeAfter(race, idle < timeout ? timeout - idle : timeout);
    co_await race->changed.Wait();
  }
  race->abandoned = true;
  EndTrial(*race);
  if (!race->turns.empty()) core_.session.waits().Note(pb::READ_CHUNK, place.address, began);
  if (!race->won) {
    const Error& why = race->undecoded ? *race->undecoded : race->failures.front().second;
    co_return Fail(why.code, fmt::format("chunk {:016x}: {}", location->chunk.value, why.message), why.reason);
  }
  // If the direct read is still running, decoding from other servers was faster. So this server is slow, not the whole
  // cluster: avoid it for a while.
  if (race->running > 0) core_.servers.Avoid(place.address, core_.options.avoid_server);
  co_return std::move(race->bytes);
}

bool Reader::ShallDecode(const Race& race, const ReplicaPlace& place, Duration idle) {
  const bool busy = !race.failures.empty() && race.failures.front().second.code == ErrorCode::kOverloaded;
  if (race.running == 0 && !busy) return true;
  if (!busy && idle < core_.options.hedge_after) return false;
  if (core_.servers.Avoided(place.address)) return true;
  if (!hedges_.Spend()) return false;
  core_.hedged_reads.Add();
  return true;
}

Task<void> Reader::Decode(std::shared_ptr<Race> race, PartRange range) {
  race->decoding = true;
  StripeReader reader = StripeReaderFor(race->state, race->index, race->location, range.part);
  Result<StripeBlocks> blocks = co_await reader.Read(reader.stripe().BeginOf(range.part) + range.first, range.count);
  race->decoding = false;
  if (race->won) co_return;
  race->changed.WakeAll();
  if (!blocks) {
    race->undecoded = std::move(blocks).error();
    co_return;
  }
  race->won = true;
  race->bytes = std::move(blocks->data);
  core_.degraded_reads.Add();
  // The client is not notified when the missing part returns or is rebuilt elsewhere, so fetch the chunk's locations
  // again now and then.
  if (!core_.stopping && MayReport(race->location->chunk)) (void)co_await locator_.Refetch(race->state, race->index);
}

Task<Result<std::vector<uint64_t>>> Reader::ReadCodedTable(StatePtr state, uint64_t index, LocationPtr location) {
  CO_TRY(location->coded->stripe);
  StripeReader reader = StripeReaderFor(state, index, location, 0);
  CO_TRY_ASSIGN(const StripeTable table, co_await reader.Table());
  std::vector<uint64_t> whole = *table;
  whole.resize(kChunkSize / kBlockSize);
  co_return whole;
}

}  // namespace shoal::client
