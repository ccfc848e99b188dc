#include "tests/unit/chunkserver/power_cut_check.h"

#include <fmt/format.h>

#include <algorithm>

#include "chunkserver/store/store.h"
#include "common/base/checksum.h"
#include "common/base/log.h"

namespace shoal::test {
namespace {

constexpr uint32_t kSector = 512;

std::string Told(const Error& error) { return fmt::format("{} ({})", error.message, ErrorName(error.code)); }

// The content of a replica by itself. What is in doubt is refused, not called damaged; then it is taken as it is.
Result<std::string> ReadAll(ReplicaFile& file) {
  auto read = [&](bool refusals) -> Result<std::string> {
    std::string content;
    for (uint32_t at = 0; at < kContentBytes; at += kBlockSize) {
      auto block = file.Read(ChunkOffset(at), kBlockSize, ReplicaFile::Wait::kYes, true);
      if (!block && !(refusals && block.error().code == ErrorCode::kNotReady)) return Fail(block.error());
      if (block) content.append(reinterpret_cast<const char*>(block->data.data()), kBlockSize);
    }
    return content;
  };
  TRY(file.Complete());
  TRY(read(true));
  if (file.in_doubt()) {
    TRY_ASSIGN(auto blocks, file.FindDoubtful());
    TRY(file.Accept(blocks));
    TRY(file.SetVersion(ChunkVersion{file.header().version.value + 1}));
  }
  return read(false);
}

// A range that was not allowed to be as it is; "": none.
std::string FirstWrong(const Promise& promise, std::string_view content, bool exact) {
  const uint32_t piece = exact ? kBlockSize : kSector;
  for (uint32_t at = 0; at < kContentBytes; at += piece) {
    if (promise.Allows(at, content.substr(at, piece), exact)) continue;
    return fmt::format("wrong bytes at {:x}{}", at, exact ? " (exactly)" : "");
  }
  return "";
}

// All of it is written once more, and the power fails in the middle of that: each sector is as it was before, or as it
// was written. What was there in earlier times counts for neither.
std::string CutAgain(FakeFiles& files, ReplicaStore& store, const std::shared_ptr<Replica>& replica,
                     const std::string& before, uint64_t seed) {
  const std::string now = RandomBytes(kContentBytes, seed);
  for (uint32_t at = 0; at < kContentBytes; at += kWindowBytes) {
    WriteOperation write;
    write.ranges = {{ChunkOffset(at), kWindowBytes}};
    write.payload = Buffer::CopyOf(now.substr(at, kWindowBytes));
    for (uint32_t block = at; block < at + kWindowBytes; block += kBlockSize)
      write.checksums.push_back(BlockChecksum(now.data() + block, kBlockSize));
    auto applied = replica->file()->Apply(write, replica->disk.intent());
    if (!applied) return "writing to it: " + Told(applied.error());
  }
  std::mt19937_64 random(seed);
  const std::unique_ptr<FakeFiles> left = files.AfterPowerCut(&random);
  auto opened = left->Open(replica->disk.ReplicaPath(replica->chunk, replica->instance), Files::Mode::kReadWrite);
  if (!opened) return "";  // of one that was only killed the name need not be durable
  auto loaded = ReplicaFile::Load(std::move(*opened), replica->chunk, replica->instance, store.cluster(), Run{1, 1});
  if (!loaded) return "after another cut: " + Told(loaded.error());
  auto content = ReadAll(**loaded);
  if (!content) return "after another cut: " + Told(content.error());
  for (uint32_t at = 0; at < kContentBytes; at += kSector) {
    const std::string_view piece = std::string_view(*content).substr(at, kSector);
    if (piece != std::string_view(before).substr(at, kSector) && piece != std::string_view(now).substr(at, kSector))
      return fmt::format("wrong bytes at {:x} after another cut", at);
  }
  return "";
}

std::string CheckReplica(FakeFiles& files, ReplicaStore& store, size_t member, uint64_t chunk, const Promise& promise,
                         const ChunkImage& image) {
  auto replica = store.Find(ChunkId{chunk}, InstanceId{100 + member});
  if (promise.gone) return replica ? "what was dropped is there again" : "";
  const bool exact = image.Exact(member, promise);
  const bool exists = promise.exists || (exact && promise.made);
  if (!replica) return exists ? "it is missing" : "";
  if (!exists || promise.damaged) return "";
  Status loaded = store.Load(replica);
  if (!loaded) return Told(loaded.error());
  if (exact && replica->suspect()) return "it is taken for an old copy";
  if (replica->version().value < promise.version)
    return fmt::format("it has version {}, not {}", replica->version().value, promise.version);
  auto content = ReadAll(*replica->file());
  if (!content) return Told(content.error());
  std::string wrong = FirstWrong(promise, *content, exact);
  if (wrong.empty() && (image.step + chunk) % 4 == 0) wrong = CutAgain(files, store, replica, *content, image.step);
  return wrong;
}

std::vector<std::string> ReplicaPaths(const FakeFiles& files) {
  std::vector<std::string> paths = files.Paths();
  std::erase_if(paths, [](const std::string& path) { return !path.starts_with("/data/chunks/"); });
  return paths;
}

std::string FirstMissing(const std::vector<std::string>& before, const FakeFiles& files) {
  const std::vector<std::string> now = ReplicaPaths(files);
  for (const std::string& path : before) {
    if (!std::ranges::binary_search(now, path)) return path + " was deleted";
  }
  return "";
}

}  // namespace

std::string CheckMember(FakeFiles& files, size_t member, const ChunkImage& image) {
  const std::vector<std::string> before = ReplicaPaths(files);
  auto opened = OpenDisks(files, {{"/data", 0}}, 1 << 20);
  if (!opened) return "does not open: " + opened.error().message;
  Metrics registry;
  ChunkMetrics metrics(registry);
  ReplicaStore store(std::move(opened->disks), 100, metrics, [](const pb::ReplicaReport&, const Error&) {});
  store.SetCluster(opened->identity.cluster_uuid);
  if (image.joined && store.cluster().empty()) return "it has forgotten its cluster";
  store.Start();
  std::string wrong;
  for (const auto& [key, promise] : image.promises) {
    if (key.first != member || !wrong.empty()) continue;
    wrong = CheckReplica(files, store, member, key.second, promise, image);
    if (!wrong.empty()) wrong = fmt::format("member {} chunk {}: {}", member, key.second, wrong);
  }
  store.Stop();
  return wrong.empty() ? FirstMissing(before, files) : wrong;
}

std::vector<RecoveringCluster::Outcome> RecoveringCluster::Recover(uint64_t chunk, const std::vector<size_t>& chain,
                                                                   uint32_t version, uint32_t to, uint64_t lease,
                                                                   const std::function<void(size_t member)>& raised) {
  std::vector<Outcome> all;
  version_ = version;
  for (size_t member : chain) {
    Outcome& one = all.emplace_back(Outcome{.member = member});
    auto answer = Freeze(member, chunk, lease);
    if (answer) one.frozen = answer->message;
    if (!answer) one.error = answer.error();
    if (answer && !one.frozen.exists()) one.error = {ErrorCode::kNoReplica, "it is missing"};
  }
  auto takes_part = [](const Outcome& one) { return one.frozen.exists(); };
  std::ranges::stable_sort(all, [](const Outcome& a, const Outcome& b) { return a.Rank() > b.Rank(); });
  auto source = std::ranges::find_if(all, takes_part);
  for (auto one = source; one != all.end(); ++one) {
    if (!takes_part(*one)) continue;
    auto raise = RaiseAmong(all, *one, one == source ? nullptr : &*source, chunk, to, lease);
    auto answer = Order<pb::SetVersionResponse>(one->member, pb::SET_VERSION, raise);
    one->raised = answer.has_value();
    if (answer) raised(one->member);
    if (!answer) one->error = answer.error();
    if (!answer && one == source) break;
  }
  return all;
}

pb::SetVersionRequest RecoveringCluster::RaiseAmong(const std::vector<Outcome>& all, const Outcome& one,
                                                    const Outcome* source, uint64_t chunk, uint32_t to,
                                                    uint64_t lease) {
  auto raise = RaiseRequest(one.member, chunk, to, lease, source ? static_cast<int>(source->member) : -1);
  uint32_t sure = 0;
  for (bool in_doubt : {false, true}) {
    for (const Outcome& other : all) {
      if (&other == &one || &other == source || !other.frozen.exists() || other.frozen.in_doubt() != in_doubt) continue;
      auto& added = *raise.add_others();
      added.set_instance(100 + other.member);
      added.set_address("127.0.0.1:" + std::to_string(members_[other.member].port));
      sure += !in_doubt || one.frozen.in_doubt();
    }
  }
  raise.set_sure_others(sure);
  return raise;
}

Result<std::string> RecoveringCluster::ReadWindows(size_t member, uint64_t chunk) {
  std::string content;
  for (uint32_t window : kWindows) {
    auto bytes = Read(member, chunk, window, kWindowBytes);
    if (!bytes && bytes.error().code == ErrorCode::kChecksumMismatch) {  // its server is told, and looks itself
      pb::VerifyChunkRequest verify;
      verify.set_chunk(chunk);
      verify.set_instance(100 + member);
      verify.set_version(version_);
      verify.set_offset(window);
      verify.set_length(kWindowBytes);
      (void)Call<pb::VerifyChunkResponse>(member, pb::VERIFY_CHUNK, verify);
    }
    if (!bytes) return Fail(bytes.error());
    content += *bytes;
  }
  return content;
}

Returned::Returned(ChunkImage& image, ChunkRecorder* recorder)
    : RecoveringCluster(kCutMembers,
                        recorder ? recorder->FilesOf(image)
                                 : std::vector<std::unique_ptr<FakeFiles>>(std::make_move_iterator(image.files.begin()),
                                                                           std::make_move_iterator(image.files.end())),
                        image.pack_bytes),
      promises_(recorder ? recorder->promises : image.promises),
      image_(image),
      recorder_(recorder) {}

Returned::~Returned() {
  if (recorder_) recorder_->Deafen();
}

std::string Returned::Check() {
  std::vector<std::vector<std::string>> before;
  for (const Member& member : members_) before.push_back(ReplicaPaths(*member.files));
  std::string wrong;
  for (const auto& [key, promise] : promises_) {
    if (key.first != kFile || !wrong.empty()) continue;
    wrong = CheckChunk(key.second, promise);
    if (!wrong.empty()) wrong = fmt::format("chunk {}: {}", key.second, wrong);
  }
  for (size_t i = 0; i < kCutMembers && wrong.empty(); ++i) wrong = FirstMissing(before[i], *members_[i].files);
  return wrong;
}

std::string Returned::CheckChunk(uint64_t chunk, const Promise& promise) {
  std::vector<size_t> chain = promise.chain;
  uint32_t version = std::max(1u, promise.version), to = version + 10;
  std::string wrong;
  // A source that turns out bad is left out by the next attempt; damage is found by readers, and then recovered.
  for (int attempt = 0; attempt < 3; ++attempt, to += 10) {
    auto outcomes = Recover(chunk, chain, version, to, ++lease_given_, [](size_t) {});
    version_ = to;
    wrong = Compare(chunk, promise, outcomes);
    const bool damaged = std::ranges::any_of(chain, [&](size_t m) { return promises_.at({m, chunk}).damaged; });
    if (wrong.empty() || (!damaged && outcomes.front().raised)) break;
  }
  return wrong;
}

std::string Returned::Compare(uint64_t chunk, const Promise& promise, const std::vector<Outcome>& outcomes) {
  const bool exact = image_.ExactFile(chunk);
  const bool exists = promise.exists || (exact && promise.made);
  std::optional<std::string> agreed;
  for (const Outcome& one : outcomes) {
    const Promise& own = promises_.at({one.member, chunk});
    const bool own_exists = own.exists || (image_.Exact(one.member, own) && own.made);
    if (!one.raised && own_exists) return fmt::format("member {} is left out: {}", one.member, Told(one.error));
    if (!one.raised) continue;
    auto read = ReadWindows(one.member, chunk);
    if (!read) return fmt::format("member {} after the recovery: {}", one.member, Told(read.error()));
    if (agreed && *read != *agreed) return "the members differ";
    agreed = std::move(*read);
  }
  if (!agreed) return exists ? "nobody has it" : "";
  // Nothing was made before: nothing was promised but that it is one of what was written.
  std::string wrong = promise.later.empty() ? "" : FirstWrong(promise, *agreed, exact);
  if (!wrong.empty() || !recorder_) return wrong;
  auto hold = recorder_->Hold();
  auto content = std::make_shared<std::string>(*agreed);
  for (const Outcome& one : outcomes) {
    if (!one.raised) continue;
    recorder_->promises[{one.member, chunk}].Synced(content);
    recorder_->promises[{one.member, chunk}].version = version_;
  }
  Promise& file = recorder_->promises[{kFile, chunk}];
  file.Synced(content);
  file.version = version_;
  std::erase_if(file.chain, [&](size_t m) {
    return std::ranges::none_of(outcomes, [&](auto& o) { return o.member == m && o.raised; });
  });
  return "";
}

}  // namespace shoal::test
