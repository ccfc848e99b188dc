// Fuzzes a client with servers that have the cluster key, but may answer anything at all.
//
// An input first lists the calls that the client makes, and then chooses the servers' answers: correct ones, correct
// ones with one thing changed, errors, or arbitrary messages with arbitrary payloads. Every call must return, and the
// process must not crash. Only zeros are ever written, so a read must give zeros or an error, and no more bytes than
// were asked for.
#include <fcntl.h>

#include <algorithm>

#include "tests/fuzz/messages.h"
#include "tests/unit/client/fakes.h"

using namespace shoal;
using client::FakeChunkServer;
using client::FakeMeta;
using client::HandlePtr;
using fuzz::Input;

namespace {

constexpr size_t kMaxCalls = 12;
constexpr size_t kMaxPayloadMade = 64 << 10;
const client::Cred kRootUser{};

// Chooses the fake servers' answers from the fuzzer's input. Used on the servers' event loop.
struct Script {
  std::string bytes;
  Input input{std::string_view()};
  std::unique_ptr<fuzz::MessageMaker> maker;
  bool bending = false;  // true while a fake server computes the correct answer that Bend will alter

  // Answers `request` as the next input bytes say, and returns true. Returns false to let the fake server answer
  // correctly, as when the input is used up.
  bool Answer(Request& request, const Dispatcher& fake) {
    if (input.empty() || bending) return false;
    const uint8_t how = input.Byte() % 12;
    const google::protobuf::Message* prototype = fuzz::ResponseOf(request.method());
    if (how < 3 || !prototype) return false;
    if (how > 7) {
      Bend(std::move(request), fake);
    } else if (how == 3) {
      request.AnswerError({ErrorFromWire(input.Byte()), "fuzz"});
    } else if (how == 4) {
      request.AnswerRaw(ErrorCode::kOk, input.TakeSized());
    } else {
      std::unique_ptr<google::protobuf::Message> message(prototype->New());
      maker->Fill(input, *message);
      Payload payload;
      if (how == 7) payload.push_back(Buffer::Zeros(input.Number<uint16_t>() % kMaxPayloadMade));
      request.Answer(*message, std::move(payload), TxnId(input.Byte()));
    }
    return true;
  }
  // Answers `request` with the fake server's correct answer, with one thing changed.
  void Bend(Request request, const Dispatcher& fake);
};

// Wraps the connection of one request: intercepts the fake server's answer, changes one thing in it, and sends it to
// the client. Owned by the request that the fake server gets; used on the servers' event loop.
class Bent : public Connection {
 public:
  Bent(Request request, Script& script) : request_(std::move(request)), real_(request_.connection()), script_(script) {}

  PendingReply Call(pb::Method method, const google::protobuf::MessageLite& message, Payload payload,
                    Duration timeout) override {
    return real_->Call(method, message, std::move(payload), timeout);
  }
  void Flush() override { real_->Flush(); }
  void Close(const Error& why) override { real_->Close(why); }
  bool closed() const override { return real_->closed(); }
  void OnClose(std::move_only_function<void(const Error&, bool)> callback) override {
    real_->OnClose(std::move(callback));
  }
  EventLoop& loop() override { return real_->loop(); }
  RpcContext& context() override { return real_->context(); }
  const std::string& peer() const override { return real_->peer(); }
  const std::string& peer_host() const override { return real_->peer_host(); }
  pb::Role peer_role() const override { return real_->peer_role(); }
  const std::string& peer_name() const override { return real_->peer_name(); }
  size_t queued_bytes() const override { return real_->queued_bytes(); }
  SteadyTime last_received() const override { return real_->last_received(); }

 protected:
  void SendResponse(uint64_t, pb::Method, ErrorCode status, const google::protobuf::MessageLite* message,
                    std::string_view, Payload payload, TxnId txn, size_t) override {
    if (status != ErrorCode::kOk) return request_.AnswerError({status, "fuzz"}, txn);
    Input& input = script_.input;
    std::unique_ptr<google::protobuf::Message> changed(fuzz::ResponseOf(request_.method())->New());
    CHECK(changed->ParseFromString(message->SerializeAsString()));
    Buffer bytes = Buffer::CopyOf(Flatten(payload).view());
    if (bytes.empty() || input.Byte() % 2) {
      script_.maker->Change(input, *changed);
    } else if (const size_t at = input.Number<uint32_t>() % bytes.size(); at % 4) {
      bytes.mutable_data()[at] ^= 1;
    } else {
      bytes = bytes.Slice(0, at);
    }
    request_.Answer(*changed, {bytes}, txn);
  }

 private:
  Request request_;
  std::shared_ptr<Connection> real_;
  Script& script_;
};

void Script::Bend(Request request, const Dispatcher& fake) {
  const pb::Method method = request.method();
  std::unique_ptr<google::protobuf::Message> message(fuzz::RequestOf(method)->New());
  CHECK(request.Parse(*message));
  Buffer payload = request.payload();
  const SteadyTime deadline = request.deadline();
  auto bent = std::make_shared<Bent>(std::move(request), *this);
  bending = true;
  (*fake.Find(method))(
      Request(bent, 0, method, deadline, Buffer::CopyOf(message->SerializeAsString()), std::move(payload), 0));
  bending = false;
}

// A fake server whose answers the fuzzer's Script may replace. If the script does not, a method that `Fake` lacks is
// answered with an empty message.
template <typename Fake>
class Any : public Fake {
 public:
  template <typename... Arguments>
  explicit Any(Script& script, Arguments&&... arguments) : Fake(std::forward<Arguments>(arguments)...) {
    for (int number = pb::OPEN_SESSION; number < 256; ++number) {
      const auto method = static_cast<pb::Method>(number);
      if (!pb::Method_IsValid(number) || !fuzz::ResponseOf(method)) continue;
      const auto by_script = [this, &script](Request& request) { return script.Answer(request, this->dispatcher_); };
      this->hooks_[method] = by_script;
      if (this->dispatcher_.Find(method)) continue;
      this->dispatcher_.On(method, [by_script](Request request) {
        if (by_script(request)) return;
        std::unique_ptr<google::protobuf::Message> nothing(fuzz::ResponseOf(request.method())->New());
        request.Answer(*nothing);
      });
    }
  }
};

class AnyMeta : public Any<FakeMeta> {
 public:
  using Any::Any;
  // Sends a request to the client, if it is connected, and ignores the answer.
  void Ask(pb::Method method, const google::protobuf::Message& request) {
    loop_.Sync([&] {
      if (auto connection = client.lock()) (void)connection->Call(method, request, {}, 100ms);
    });
  }
};

// The fake servers and the event loops, which are shared by all fuzzer inputs.
struct World {
  EventLoop server_loop{"fakes", Duration(0)}, client_loop{"client", Duration(0)};
  Script script;
  FakeChunkServer::Store store;
  std::unique_ptr<AnyMeta> meta;
  std::vector<std::unique_ptr<Any<FakeChunkServer>>> chunks;

  World() {
    server_loop.Start();
    client_loop.Start();
    meta = std::make_unique<AnyMeta>(script, server_loop);
    for (const char* name : {"chunk-1", "chunk-2"}) {
      chunks.push_back(std::make_unique<Any<FakeChunkServer>>(script, server_loop, store, name));
      chunks.back()->Listen();
      meta->chunk_addresses.push_back(chunks.back()->address().ToString());
    }
    meta->Listen();
  }
  ~World() {
    meta->Stop();
    for (auto& server : chunks) server->Stop();
    client_loop.Stop();
    server_loop.Stop();
  }
  // Deletes all files from the fake servers, so that each input starts with an empty file system.
  void Reset() {
    server_loop.Sync([this] {
      meta->attrs.clear();
      meta->names.clear();
      meta->extents.clear();
      meta->next_inode = 100;
      store.clear();
    });
  }
  void Use(std::string_view answers) {
    server_loop.Sync([&] {
      script.bytes = answers;
      script.input = Input(std::string_view(script.bytes));
      script.maker = std::make_unique<fuzz::MessageMaker>(
          std::vector<std::string>{"f", "g", "", ".", "a/b", std::string(256, 'n'), "user.x", std::string("x\0y", 3)},
          std::vector<std::string>{meta->chunk_addresses[0], meta->chunk_addresses[1], "", "host:99999"});
      // The client mostly ignores what an answer says about files that it has not asked for. So teach the message
      // generator the inode number and chunk of the next file to be created.
      pb::OpenResponse known;
      known.mutable_attr()->set_inode(meta->next_inode);
      *known.add_extents() = meta->GrantOf(meta->next_inode, 0);
      script.maker->Learn(known);
    });
  }
};

// A client that lives for one fuzzer input, and makes the calls that the input lists.
class Run {
 public:
  explicit Run(World& world) : w_(world) {
    client::ClientOptions options;
    options.meta = {w_.meta->address()};
    options.key = ClusterKey::ForTest();
    options.timeout = 100ms;
    options.hedge_after = 5ms;
    options.read_try = options.write_try = 20ms;
    options.avoid_server = 10ms;
    options.gather_age = 10ms;
    w_.client_loop.Sync([&] { engine_ = std::make_unique<client::Engine>(w_.client_loop, options, metrics_); });
    started_ = Do(engine_->Start()).has_value();
  }
  ~Run() {
    for (HandlePtr& file : files_) (void)Do(engine_->Release(std::move(file)));
    (void)Do(engine_->Stop(100ms));
    w_.client_loop.Sync([&] { engine_.reset(); });
  }
  bool started() const { return started_; }

  void Call(Input& input) {
    const uint8_t what = input.Byte() % 32;
    const InodeId root = engine_->root(), inode{input.Byte() % 4 ? 100u + input.Byte() % 3 : 1u};
    const std::string name(1, static_cast<char>('f' + input.Byte() % 3));
    const uint64_t offset = input.Byte() % 4 ? input.Number<uint16_t>() : uint64_t{input.Byte()} << 26;
    client::Handle* file = files_.empty() ? nullptr : files_[input.Byte() % files_.size()].get();
    switch (what) {
      case 0: return Keep(Do(engine_->Create(kRootUser, root, name, 0644, O_RDWR)));
      case 1: return Keep(Do(engine_->Open(kRootUser, inode, input.Byte() % 2 ? O_RDWR : O_RDONLY)));
      case 2: return (void)Do(engine_->Lookup(kRootUser, root, name));
      case 3: return (void)Do(engine_->GetAttr(kRootUser, inode));
      case 4: return (void)Do(engine_->ReadDir(kRootUser, root, offset, 100, 4096, true));
      case 5: return (void)Do(engine_->Rename(kRootUser, root, name, root, "g", 0));
      case 6: return (void)Do(engine_->Unlink(kRootUser, root, name));
      case 7: return (void)Do(engine_->GetXattr(kRootUser, inode, "user.x"));
      case 8: return (void)Do(engine_->Readlink(kRootUser, inode));
      case 9: return (void)Do(engine_->StatFs(kRootUser));
      case 10: {
        pb::RecallLeasesRequest recall;
        recall.add_leases()->set_inode(inode.value);
        return w_.meta->Ask(pb::RECALL_LEASES, recall);
      }
      case 29: {
        const pb::Method method = input.Byte() % 2 ? pb::RECALL_LEASES : pb::SET_MODE;
        std::unique_ptr<google::protobuf::Message> request(fuzz::RequestOf(method)->New());
        fuzz::MessageMaker({"f", ""}, {}).Fill(input, *request);
        return w_.meta->Ask(method, *request);
      }
      case 16: return (void)Do(engine_->Mkdir(kRootUser, root, name, 0755));
      case 17: return (void)Do(engine_->Symlink(kRootUser, root, name, "g"));
      case 18: return (void)Do(engine_->Link(kRootUser, inode, root, name));
      case 19: return (void)Do(engine_->Rmdir(kRootUser, root, name));
      case 20: {
        client::AttrChange change;
        change.size = offset;
        return (void)Do(engine_->SetAttr(kRootUser, inode, change));
      }
      case 21: return (void)Do(engine_->ListXattr(kRootUser, inode));
      case 22: return (void)Do(engine_->GetExtents(kRootUser, inode, offset, 64));
      case 23: return (void)Do(engine_->GetLock(kRootUser, inode, 1, {}));
      case 24: return (void)Do(engine_->SetLock(kRootUser, inode, 1, input.Byte() % 2, {}, 0));
      case 25: return (void)Do(engine_->SyncAll(kRootUser));
      default: break;
    }
    if (!file) return;
    const size_t size = input.Number<uint16_t>();
    if (what == 26) return (void)Do(engine_->SeekHole(*file, offset));
    if (what == 27 && file->writes())
      return (void)Do(engine_->Fallocate(*file, input.Byte() % 2 ? FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE : 0,
                                         offset, size + 1));
    if (what == 28 && file->writes()) {
      auto copied = Do(engine_->CopyRange(*file, offset, *file, offset + size, size));
      CHECK(!copied || *copied <= size);
      return;
    }
    if (what == 11) return (void)Do(engine_->Fsync(*file, false));
    if (what == 12) return (void)Do(engine_->SeekData(*file, offset));
    if (what == 13 && file->writes()) return (void)Do(engine_->Write(*file, offset, Buffer::Zeros(size + 1)));
    auto bytes = Do(engine_->Read(*file, offset, size));
    if (!bytes) return;
    CHECK(PayloadSize(*bytes) <= size);
    for (const Buffer& part : *bytes) CHECK(std::ranges::all_of(part.bytes(), [](uint8_t byte) { return byte == 0; }));
  }

 private:
  template <typename T>
  T Do(Task<T> task) {
    return RunOn(w_.client_loop, std::move(task));
  }
  void Keep(Result<client::Opened> opened) {
    if (opened && opened->handle) files_.push_back(std::move(opened->handle));
  }

  World& w_;
  Metrics metrics_;
  std::unique_ptr<client::Engine> engine_;
  std::vector<HandlePtr> files_;
  bool started_ = false;
};

}  // namespace

std::vector<std::string> fuzz::Seeds() {
  // Encode calls (create, write, fsync, read, lookup, readdir), and combine sequences of them with each kind of answer.
  const std::string create("\0\1\0\0\1\0\0", 7), write("\x0d\1\0\0\1\0\0\0\0\x10", 10),
      sync("\x0b\1\0\0\1\0\0\0\0\0", 10), read("\x0e\1\0\0\1\0\0\0\0\x10", 10), look("\2\1\0\0\1\0\0\0", 8),
      list("\4\1\0\0\1\0\0\0", 8);
  std::vector<std::string> seeds;
  std::string others;  // the calls with the numbers 16 to 29 in Run::Call, on the first file
  for (char what = 16; what < 30; ++what) others += what + std::string("\1\0\0\1\0\0\0\0\x10", 10);
  for (const std::string& calls :
       {create + write + sync + read, look + list + create + read, create + write + read + look,
        create + others.substr(0, 66), create + write + others.substr(66)}) {
    seeds.push_back(Sized(calls));
    for (uint8_t how = 3; how < 12; ++how) {
      for (size_t good : {0u, 1u, 3u, 6u}) {
        std::string filled;
        for (int i = 0; i < 300; ++i) filled += static_cast<char>(i * 37 + how);
        seeds.push_back(Sized(calls) + std::string(good, '\0') + Raw(how) + filled);
      }
    }
  }
  return seeds;
}

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  static World world;
  Input input(data, size);
  Input calls(input.TakeSized());
  world.Reset();
  world.Use("");  // answer correctly while the client opens its session, unless the answers begin with 0xff
  const std::string_view answers = input.Rest();
  if (!answers.empty() && answers.front() == '\xff') world.Use(answers.substr(1));
  Run run(world);
  world.Use(answers);
  for (size_t i = 0; run.started() && i < kMaxCalls && !calls.empty(); ++i) run.Call(calls);
  world.Use("");
  return 0;
}
