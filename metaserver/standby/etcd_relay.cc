#include "metaserver/standby/etcd_relay.h"

#include <sys/stat.h>
#include <unistd.h>

#include <asio/local/stream_protocol.hpp>
#include <asio/write.hpp>

#include "common/base/asio_loop.h"
#include "common/proto/standby.pb.h"

namespace shoal::meta::standby {
namespace {

using Local = asio::local::stream_protocol;

// Returns the file's device and inode, or zeros if it is missing. Used to detect that a socket file was replaced by a
// copy, which has the same name but no listener.
std::pair<dev_t, ino_t> SocketFile(const char* path) {
  struct stat st {};
  return stat(path, &st) == 0 ? std::pair(st.st_dev, st.st_ino) : std::pair<dev_t, ino_t>();
}
using Step = pb::EtcdStreamRequest;

constexpr size_t kPipeBytes = 16 << 10;
constexpr Duration kStepTime = 5s, kReadTime = 1h, kRelayConnectTime = 1s;

std::unexpected<Error> StreamEnded() { return Fail(ErrorCode::kUnavailable, "the stream has ended"); }

PendingReply SendStep(Connection& connection, uint64_t stream, Step::Step step, std::string data = {}) {
  Step request;
  request.set_stream(stream);
  request.set_step(step);
  request.set_data(std::move(data));
  return connection.Call(pb::ETCD_STREAM, request, Payload(), step == Step::READ ? kReadTime : kStepTime);
}

}  // namespace

// A connected Unix socket. A task that awaits Read or Write must hold a reference to it; Close ends those waits.
struct EtcdRelay::Pipe {
  explicit Pipe(EventLoop& l) : loop(l), socket(l.impl().io) {}

  Task<Result<std::string>> Read() {
    std::string bytes(kPipeBytes, '\0');
    OneShot<size_t> read(loop);
    socket.async_read_some(asio::buffer(bytes), [&read](const asio::error_code&, size_t n) { read.Set(n); });
    bytes.resize(co_await read);
    if (bytes.empty()) co_return StreamEnded();
    co_return bytes;
  }
  Task<Status> Write(std::string bytes) {
    OneShot<bool> written(loop);
    asio::async_write(socket, asio::buffer(bytes),
                      [&written](const asio::error_code& error, size_t) { written.Set(!error); });
    if (!co_await written) co_return StreamEnded();
    co_return Status();
  }
  void Close() {
    asio::error_code ignored;
    socket.close(ignored);
    if (fetching) fetching->GiveUp(StreamEnded().error());
  }

  EventLoop& loop;
  Local::socket socket;
  std::optional<PendingReply> fetching;  // the pending READ from the remote relay
};

struct EtcdRelay::Gateway {
  Gateway(EventLoop& loop, RpcContext& context, Member m, const Address& address)
      : member(m), channel(loop, context, address) {
    channel.ExpectAdvertised();
  }
  void StopListening(EtcdDirectory::Socket kind) {
    asio::error_code ignored;
    if (const auto old = acceptors.extract(kind)) old.mapped()->close(ignored);
  }

  const Member member;
  Channel channel;
  std::map<EtcdDirectory::Socket, std::shared_ptr<Local::acceptor>> acceptors;
  std::map<EtcdDirectory::Socket, std::pair<dev_t, ino_t>> files;  // the socket files that the acceptors bound
};

EtcdRelay::EtcdRelay(EventLoop& loop, RpcContext& context, EtcdDirectory directory, Member self)
    : loop_(loop), context_(context), directory_(std::move(directory)), self_(self), tasks_(loop) {}

EtcdRelay::~EtcdRelay() = default;

Task<void> EtcdRelay::Stop() {
  Update({});
  stopping_ = true;
  for (const std::weak_ptr<Pipe>& one : pipes_) {
    if (const PipePtr pipe = one.lock()) pipe->Close();
  }
  co_await tasks_.Join();
}

EtcdRelay::PipePtr EtcdRelay::NewPipe() {
  std::erase_if(pipes_, [](const std::weak_ptr<Pipe>& one) { return one.expired(); });
  auto pipe = std::make_shared<Pipe>(loop_);
  pipes_.push_back(pipe);
  return pipe;
}

// ---- from this member's etcd to another's ----

void EtcdRelay::Update(const std::map<Member, Contact>& members) {
  if (stopping_) return;
  std::erase_if(gateways_, [&](const auto& entry) {
    if (members.contains(entry.first)) return false;
    tasks_.Spawn(Retire(entry.second));
    return true;
  });
  for (const auto& [member, contact] : members) {
    const Result<Address> address = Address::Parse(contact.address, kMetaPort);
    if (member == self_ || !address) continue;
    std::shared_ptr<Gateway>& gateway = gateways_[member];
    if (gateway && gateway->channel.address() != *address) tasks_.Spawn(Retire(std::exchange(gateway, nullptr)));
    if (!gateway) gateway = std::make_shared<Gateway>(loop_, context_, member, *address);
    for (const auto kind : {EtcdDirectory::Socket::kPeer, EtcdDirectory::Socket::kClient}) Listen(gateway, kind);
  }
}

Task<void> EtcdRelay::Retire(std::shared_ptr<Gateway> gateway) {
  for (const auto kind : {EtcdDirectory::Socket::kPeer, EtcdDirectory::Socket::kClient}) {
    gateway->StopListening(kind);
    if (const auto at = directory_.AddressOf(kind, gateway->member)) unlink(at->address.sun_path);
  }
  co_await gateway->channel.Stop();
}

// Listens on the Unix socket through which the local etcd reaches the gateway's member. Errors are ignored, and the
// next Update tries again: shoal-etcd may not have made the directory yet.
void EtcdRelay::Listen(const std::shared_ptr<Gateway>& gateway, EtcdDirectory::Socket kind) {
  const auto at = directory_.AddressOf(kind, gateway->member);
  if (!at || (gateway->acceptors.contains(kind) && SocketFile(at->address.sun_path) == gateway->files[kind])) return;
  gateway->StopListening(kind);
  unlink(at->address.sun_path);
  auto acceptor = std::make_shared<Local::acceptor>(loop_.impl().io);
  asio::error_code error;
  acceptor->open(Local(), error);
  if (!error) acceptor->bind(Local::endpoint(at->address.sun_path), error);
  if (!error) acceptor->listen(Local::acceptor::max_listen_connections, error);
  if (error) return;
  gateway->acceptors[kind] = std::move(acceptor);
  gateway->files[kind] = SocketFile(at->address.sun_path);
  tasks_.Spawn(Accept(gateway, kind));
}

Task<void> EtcdRelay::Accept(std::shared_ptr<Gateway> gateway, EtcdDirectory::Socket kind) {
  const std::shared_ptr<Local::acceptor> acceptor = gateway->acceptors.at(kind);
  while (acceptor->is_open()) {
    const PipePtr pipe = NewPipe();
    OneShot<bool> accepted(loop_);
    acceptor->async_accept(pipe->socket, [&accepted](const asio::error_code& error) { accepted.Set(!error); });
    const bool good = co_await accepted;
    if (!acceptor->is_open()) break;
    if (good) {
      tasks_.Spawn(Forward(gateway, kind, pipe));
    } else {
      gateway->StopListening(kind);  // accept failed, probably for lack of file descriptors
    }
  }
}

Result<Descriptor> EtcdRelay::Dial(Member member) {
  int ends[2];
  if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, ends) != 0)
    return Fail(ErrnoError(errno, "socketpair"));
  loop_.Post([this, member, fd = Descriptor(ends[1])]() mutable {
    const auto gateway = gateways_.find(member);
    if (gateway == gateways_.end()) return;
    if (const Result<PipePtr> pipe = PipeOf(std::move(fd)))
      tasks_.Spawn(Forward(gateway->second, EtcdDirectory::Socket::kClient, *pipe));
  });
  return Descriptor(ends[0]);
}

Task<void> EtcdRelay::Forward(std::shared_ptr<Gateway> gateway, EtcdDirectory::Socket kind, PipePtr pipe) {
  Result<std::shared_ptr<Connection>> made = co_await gateway->channel.Get(kRelayConnectTime);
  if (!made) co_return;
  const std::shared_ptr<Connection> connection = std::move(*made);
  const uint64_t stream = ++last_stream_;
  const SteadyTime began = Now();
  PendingReply step =
      SendStep(*connection, stream, kind == EtcdDirectory::Socket::kPeer ? Step::OPEN_PEER : Step::OPEN_CLIENT);
  tasks_.Spawn(Fetch(connection, stream, pipe));
  for (;;) {
    const Result<Reply> done = co_await step;
    if (!done && done.error().code == ErrorCode::kTimeout && connection->last_received() < began)
      connection->Close(done.error());
    if (!done) break;
    Result<std::string> bytes = co_await pipe->Read();
    if (!bytes) break;
    step = SendStep(*connection, stream, Step::WRITE, std::move(*bytes));
  }
  pipe->Close();
  SendStep(*connection, stream, Step::CLOSE);
}

Task<void> EtcdRelay::Fetch(std::shared_ptr<Connection> connection, uint64_t stream, PipePtr pipe) {
  while (pipe->socket.is_open()) {
    PendingReply pending = SendStep(*connection, stream, Step::READ);
    pipe->fetching = pending;
    const Result<Reply> reply = co_await pending;
    pb::EtcdStreamResponse response;
    if (!reply || !ParseReply(*reply, response)) break;
    if (!co_await pipe->Write(std::move(*response.mutable_data()))) break;
  }
  pipe->Close();
}

// ---- from another member's etcd to this one's ----

void EtcdRelay::Serve(Request request) {
  if (stopping_) return request.AnswerError(StreamEnded().error());
  tasks_.Spawn(Answer(std::move(request)));
}

Result<EtcdRelay::PipePtr> EtcdRelay::ConnectToEtcd(EtcdDirectory::Socket kind) {
  TRY_ASSIGN(const auto at, directory_.AddressOf(kind, self_));
  // Connect without asio, whose connect would block while a stalled etcd's listen queue is full.
  Descriptor fd(socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
  if (!fd || connect(fd.get(), reinterpret_cast<const sockaddr*>(&at.address), sizeof at.address) != 0)
    return StreamEnded();
  return PipeOf(std::move(fd));
}

Result<EtcdRelay::PipePtr> EtcdRelay::PipeOf(Descriptor fd) {
  PipePtr pipe = NewPipe();
  asio::error_code error;
  pipe->socket.assign(Local(), fd.get(), error);
  if (error) return StreamEnded();
  fd.Release();
  return pipe;
}

Task<void> EtcdRelay::Answer(Request request) {
  // The open streams of one connection, which are closed when that connection is destroyed.
  struct Streams : std::map<uint64_t, PipePtr> {
    ~Streams() {
      for (auto& [number, pipe] : *this) pipe->Close();
    }
  };
  Step asked;
  Status done = request.Parse(asked);
  std::shared_ptr<void>& attachment = request.connection()->attachment;
  if (!attachment) attachment = std::make_shared<Streams>();
  auto& streams = *static_cast<Streams*>(attachment.get());
  const auto found = streams.find(asked.stream());
  const PipePtr pipe = found == streams.end() ? nullptr : found->second;
  pb::EtcdStreamResponse response;
  if (done && !pipe && (asked.step() == Step::OPEN_PEER || asked.step() == Step::OPEN_CLIENT)) {
    const Result<PipePtr> made =
        ConnectToEtcd(asked.step() == Step::OPEN_PEER ? EtcdDirectory::Socket::kPeer : EtcdDirectory::Socket::kClient);
    if (made) streams[asked.stream()] = *made;
    if (!made) done = Fail(made.error());
  } else if (!done || !pipe) {
    done = StreamEnded();
  } else if (asked.step() == Step::WRITE) {
    done = co_await pipe->Write(std::move(*asked.mutable_data()));
  } else if (asked.step() == Step::READ) {
    Result<std::string> bytes = co_await pipe->Read();
    if (bytes) response.set_data(std::move(*bytes));
    if (!bytes) done = Fail(bytes.error());
  } else {
    pipe->Close();
    streams.erase(found);
  }
  if (done) {
    request.Answer(response);
  } else {
    request.AnswerError(done.error());
  }
}

}  // namespace shoal::meta::standby
