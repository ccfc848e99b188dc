// Measures how much a busy client, with DEPTH requests in flight, slows down a client that sends the metaserver one
// request at a time.
//
//   neighbour_bench ADDRESS KEY_FILE [SECONDS [DEPTH]]
//
// Use a disposable cluster from `shoal dev start`, since the files that this creates are not removed. The default and
// maximum of DEPTH is 256.
#include <algorithm>
#include <cstdio>
#include <cstdlib>
#include <future>

#include "common/base/clock.h"
#include "common/proto/meta.pb.h"
#include "common/rpc/rpc.h"
#include "tests/support/idle_client.h"

namespace shoal {
namespace {

template <typename T>
T OrExit(Result<T> result) {
  if (result) return std::move(*result);
  std::fprintf(stderr, "neighbour_bench: %s\n", ToString(result.error()).c_str());
  std::_Exit(1);
}

// A minimal client with its own thread and session. It takes no cache leases, and creates files in a new directory.
class BenchClient {
 public:
  BenchClient(const Address& address, const ClusterKey& key) {
    context_.key = key;
    context_.name = "neighbour_bench";
    test::AnswerAsIdleClient(dispatcher_);
    loop_.Start();
    loop_.Sync([&] { channel_ = std::make_unique<Channel>(loop_, context_, address, &dispatcher_); });
    connection_ = OrExit(RunOn(loop_, channel_->Get(5s)));
    pb::OpenSessionRequest open;
    open.set_client_uuid(context_.instance);
    session_ = Ask<pb::OpenSessionResponse>(pb::OPEN_SESSION, open).session();
    pb::MkdirRequest mkdir;
    mkdir.mutable_caller()->set_session(session_);
    mkdir.mutable_caller()->set_sequence(++sequence_);
    mkdir.set_parent(kRootInode.value);
    mkdir.set_name(Name());
    mkdir.set_mode(0755);
    directory_ = Ask<pb::AttrResponse>(pb::MKDIR, mkdir).attr().inode();
  }
  ~BenchClient() {
    loop_.Sync([&] {
      connection_ = nullptr;
      channel_.reset();
    });
  }

  // Keeps `depth` requests in flight up to the time `until`. Returns the latency of each request, sorted.
  std::vector<Duration> Run(pb::Method method, uint32_t depth, SteadyTime until) {
    RunOn(loop_, RunAll(method, depth, until));
    std::ranges::sort(times_);
    return std::exchange(times_, {});
  }

 private:
  std::string Name() const { return "neighbour-" + std::to_string(session_); }

  template <typename Response>
  Response Ask(pb::Method method, const google::protobuf::MessageLite& request) {
    return OrExit(RunOn(loop_, CallTyped<Response>(connection_, method, request, Payload(), 30s))).message;
  }

  Task<void> RunAll(pb::Method method, uint32_t depth, SteadyTime until) {
    TaskGroup group(loop_);
    for (uint32_t slot = 0; slot < depth; ++slot) group.Spawn(RunSlot(method, slot, until));
    co_await group.Join();
  }

  Task<void> RunSlot(pb::Method method, uint32_t slot, SteadyTime until) {
    pb::LookupRequest lookup;
    lookup.mutable_caller()->set_session(session_);
    lookup.set_parent(kRootInode.value);
    lookup.set_name(Name());
    pb::CreateRequest create;
    create.mutable_caller()->set_session(session_);
    create.mutable_caller()->set_slot(slot);
    create.set_parent(directory_);
    create.set_mode(0644);
    const google::protobuf::MessageLite* request = &lookup;
    if (method == pb::CREATE) request = &create;
    do {
      create.mutable_caller()->set_sequence(++sequence_);
      create.set_name(std::to_string(sequence_));
      const SteadyTime began = Now();
      PendingReply pending = connection_->Call(method, *request, Payload(), 30s);
      Result<Reply> reply = co_await pending;
      OrExit(std::move(reply));
      times_.push_back(Now() - began);
    } while (Now() < until);
  }

  EventLoop loop_{"client"};
  RpcContext context_;
  Dispatcher dispatcher_;
  std::unique_ptr<Channel> channel_;
  std::shared_ptr<Connection> connection_;
  uint64_t session_ = 0, directory_ = 0, sequence_ = 0;
  std::vector<Duration> times_;
};

void Measure(const Address& address, const ClusterKey& key, pb::Method method, int seconds, uint32_t depth) {
  // Each run opens a new session, because BenchClient sends no keep-alives and an old session would expire.
  const auto run = [&](uint32_t at_once) {
    return BenchClient(address, key).Run(method, at_once, Now() + seconds * 1s);
  };
  const auto show = [&](const char* who, const std::vector<Duration>& times, const std::vector<Duration>& alone) {
    const auto count = static_cast<double>(times.size());
    const auto ms = [&](size_t percent) {
      return std::chrono::duration<double, std::milli>(times[times.size() * percent / 100]).count();
    };
    std::printf("%-7s %-22s %8.0f a second, %5.2f of alone; median %7.2f ms, 99 %% within %7.2f ms\n",
                pb::Method_Name(method).c_str(), who, count / seconds, count / static_cast<double>(alone.size()),
                ms(50), ms(99));
  };
  const std::vector<Duration> lone = run(1), busy = run(depth);
  auto beside = std::async(std::launch::async, run, depth);
  show("lone client, alone", lone, lone);
  show("lone client, together", run(1), lone);
  show("busy client, alone", busy, busy);
  show("busy client, together", beside.get(), busy);
}

}  // namespace
}  // namespace shoal

int main(int argc, char** argv) {
  using namespace shoal;
  const int seconds = argc > 3 ? std::atoi(argv[3]) : 3, depth = argc > 4 ? std::atoi(argv[4]) : 256;
  if (argc < 3 || argc > 5 || seconds < 1 || depth < 1 || depth > 256) {
    std::fprintf(stderr, "usage: neighbour_bench ADDRESS KEY_FILE [SECONDS [DEPTH]]\n");
    return 2;
  }
  const Address address = OrExit(Address::Parse(argv[1], kMetaPort));
  const ClusterKey key = OrExit(ClusterKey::Load(argv[2]));
  for (const pb::Method method : {pb::LOOKUP, pb::CREATE})
    Measure(address, key, method, seconds, static_cast<uint32_t>(depth));
  return 0;
}
