// Tests that an encrypted connection delivers its bytes intact however they are split up, and delivers no record that
// was altered on the way.
#include <gtest/gtest.h>
#include <sys/wait.h>
#include <unistd.h>

#include <random>
#include <thread>

#include "common/rpc/auth.h"
#include "common/rpc/tls_handshake.h"

namespace shoal::rpc_internal {
namespace {

struct Ends {
  explicit Ends(uint64_t records_per_key = TlsStream::kRecordsPerKey) {
    const ClusterKey key = ClusterKey::ForTest();
    const pb::PeerIdentity self;
    TlsHandshake client(key, &self), server(key, nullptr);
    do {
      CHECK(client.Take(server.Output()).has_value());
    } while (!server.Take(client.Output()).value());
    EXPECT_EQ(client.binding(), server.binding());
    writer = client.Finish(records_per_key).value();
    reader = server.Finish().value();
  }
  std::string Seal(const std::vector<std::string_view>& texts) {
    std::vector<std::span<const uint8_t>> pieces;
    pieces.reserve(texts.size());
    for (std::string_view text : texts)
      pieces.emplace_back(reinterpret_cast<const uint8_t*>(&text.front()), text.size());
    EXPECT_TRUE(writer->Write(pieces));
    return std::string(writer->TakeOutput().view());
  }
  std::unique_ptr<TlsStream> writer, reader;
};

size_t UpTo(size_t most) {
  static std::mt19937 random(5);
  return random() % (random() % 2 ? most : 300) + 1;
}

// Feeds the encrypted bytes `wire` to `reader`, and returns the plaintext. Both feeding and reading use random sizes.
Result<std::string> OpenAll(TlsStream& reader, std::string_view wire) {
  std::string all, part(100'000, '\0');
  for (;;) {
    TRY_ASSIGN(const size_t opened, reader.Read(reinterpret_cast<uint8_t*>(part.data()), UpTo(part.size())));
    all.append(part, 0, opened);
    if (opened > 0) continue;
    if (wire.empty() || reader.ended()) return all;
    const std::span<uint8_t> room = reader.Room(UpTo(2) == 1);
    const size_t n = wire.copy(reinterpret_cast<char*>(room.data()), UpTo(room.size()));
    reader.Received(n);
    wire.remove_prefix(n);
  }
}

// Skipped under the sanitizers, whose own locks can stay locked in the child of a fork.
#if !defined(__SANITIZE_ADDRESS__) && !defined(__SANITIZE_THREAD__)
TEST(TlsStream, AChildConnectsWhateverOtherThreadsDidAtTheFork) {
  const auto connect = [] { Ends(1).Seal({std::string(50'000, 'x')}); };
  connect();
  const auto repeat_on_new_threads = [](const std::stop_token& stop, void (*work)()) {
    while (!stop.stop_requested()) std::thread(work).join();
  };
  const std::jthread connecting(repeat_on_new_threads, connect);
  const std::jthread drawing(repeat_on_new_threads, [] { MakeNonce(); });
  for (int i = 0; i < 300; ++i) {
    const pid_t child = fork();
    if (child == 0) {
      alarm(30);
      std::thread(connect).join();
      _exit(HasFailure());
    }
    int status = -1;
    ASSERT_EQ(waitpid(child, &status, 0), child);
    ASSERT_EQ(status, 0) << "child " << i;
  }
}
#endif

TEST(TlsStream, PiecesOfAllSizesArrive) {
  Ends ends(3);  // the writer changes its key after every three records
  std::string sent(3 << 20, '\0'), wire;
  for (char& c : sent) c = static_cast<char>(UpTo(256));
  for (std::string_view left = sent; !left.empty();) {
    std::vector<std::string_view> pieces;
    while (pieces.size() < 4 && !left.empty())
      left.remove_prefix(pieces.emplace_back(left.substr(0, UpTo(50'000))).size());
    wire += ends.Seal(pieces);
  }
  EXPECT_TRUE(OpenAll(*ends.reader, wire) == sent);
  EXPECT_FALSE(ends.reader->partial() || ends.reader->ended());
  ends.writer->End();
  EXPECT_EQ(OpenAll(*ends.reader, ends.writer->TakeOutput().view()), "");
  EXPECT_TRUE(ends.reader->ended());
}

TEST(TlsStream, SmallPiecesShareARecord) {
  Ends ends;
  EXPECT_EQ(ends.Seal({"a", "b", "c"}).size(), ends.Seal({"abc"}).size());
}

TEST(TlsStream, NothingComesOutOfWhatWasChanged) {
  const size_t bits = 8 * Ends().Seal({"first"}).size();
  for (size_t bit = 0; bit < bits; ++bit) {
    Ends ends;
    std::string wire = ends.Seal({"first"});
    wire[bit / 8] = static_cast<char>(wire[bit / 8] ^ 1 << bit % 8);
    EXPECT_EQ(OpenAll(*ends.reader, wire + ends.Seal({"second"})).value_or(""), "") << bit;
    EXPECT_FALSE(ends.reader->ended()) << bit;
  }
}

TEST(TlsStream, NorOfARecordThatIsRepeatedEarlyOrCut) {
  Ends repeated, early, cut;
  const std::string record = repeated.Seal({"first"});
  EXPECT_FALSE(OpenAll(*repeated.reader, record + record));
  early.Seal({"first"});
  EXPECT_FALSE(OpenAll(*early.reader, early.Seal({"second"})));
  EXPECT_EQ(OpenAll(*cut.reader, cut.Seal({"first"}).substr(0, record.size() - 1)), "");
  EXPECT_TRUE(cut.reader->partial());
}

}  // namespace
}  // namespace shoal::rpc_internal
