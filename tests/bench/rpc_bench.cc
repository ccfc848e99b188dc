// How fast a call through the RPC layer is: against a bare asio coroutine echo of the same bytes, and encrypted against
// plain, and against two processes that send the same bytes through SSL_write and SSL_read.
//
//   rpc_bench [SECONDS]      prints the median round trips, their ratios, and calls/s at depth 64
//   rpc_bench encrypted [SECONDS]     prints round trips and GiB/s of 1 MiB answers: plain, encrypted, OpenSSL alone
#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <openssl/ssl.h>
#include <signal.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <asio/co_spawn.hpp>
#include <asio/detached.hpp>
#include <asio/ip/tcp.hpp>
#include <asio/read.hpp>
#include <asio/redirect_error.hpp>
#include <asio/use_awaitable.hpp>
#include <asio/write.hpp>
#include <cstdio>
#include <cstdlib>
#include <thread>

#include "common/base/asio_loop.h"
#include "common/proto/meta.pb.h"
#include "common/rpc/rpc.h"

namespace shoal {
namespace {

using Clock = std::chrono::steady_clock;
using asio::ip::tcp;
constexpr size_t kEchoBytes = 110;  // header and message of a LOOKUP
constexpr size_t kMegabyte = 1 << 20;

double Median(std::vector<double>& us) {
  std::nth_element(us.begin(), us.begin() + static_cast<long>(us.size() / 2), us.end());
  return us[us.size() / 2];
}

asio::awaitable<void> EchoServer(tcp::socket socket) {
  socket.set_option(tcp::no_delay(true));
  std::array<char, kEchoBytes> bytes;
  for (;;) {
    asio::error_code error;
    co_await asio::async_read(socket, asio::buffer(bytes), asio::redirect_error(asio::use_awaitable, error));
    if (error) co_return;
    co_await asio::async_write(socket, asio::buffer(bytes), asio::redirect_error(asio::use_awaitable, error));
  }
}

asio::awaitable<void> EchoClient(tcp::socket& socket, Clock::time_point until, std::vector<double>& us) {
  std::array<char, kEchoBytes> bytes{};
  while (Clock::now() < until) {
    auto start = Clock::now();
    co_await asio::async_write(socket, asio::buffer(bytes), asio::use_awaitable);
    co_await asio::async_read(socket, asio::buffer(bytes), asio::use_awaitable);
    us.push_back(std::chrono::duration<double, std::micro>(Clock::now() - start).count());
  }
}

// Both echo ends run on loops like ours (same yielding before sleep), so the ratio is the layer's own cost.
double BareEcho(double seconds) {
  EventLoop server("echo-server"), client("echo-client");
  tcp::acceptor acceptor(server.impl().io, tcp::endpoint(asio::ip::address_v4::loopback(), 0));
  acceptor.async_accept([&](const asio::error_code&, tcp::socket socket) {
    asio::co_spawn(server.impl().io, EchoServer(std::move(socket)), asio::detached);
  });
  server.Start();
  std::vector<double> us;
  tcp::socket socket(client.impl().io);
  socket.connect(acceptor.local_endpoint());
  socket.set_option(tcp::no_delay(true));
  std::atomic<bool> done{false};
  auto until = Clock::now() + std::chrono::duration_cast<Clock::duration>(std::chrono::duration<double>(seconds));
  asio::co_spawn(client.impl().io, EchoClient(socket, until, us), [&](std::exception_ptr) { done = true; });
  client.Start();
  while (!done) std::this_thread::sleep_for(10ms);
  client.Stop();
  server.Stop();
  return Median(us);
}

Task<bool> Caller(std::shared_ptr<Connection> connection, Clock::time_point until, std::vector<double>* us) {
  pb::LookupRequest request;
  request.mutable_caller()->set_session(7);
  request.set_parent(1);
  request.set_name("some-file-name.txt");
  while (Clock::now() < until) {
    auto start = Clock::now();
    auto reply = co_await CallTyped<pb::AttrResponse>(connection, pb::LOOKUP, request, {}, 5s);
    if (!reply) co_return false;
    us->push_back(std::chrono::duration<double, std::micro>(Clock::now() - start).count());
  }
  co_return true;
}

Task<void> CallerTask(std::shared_ptr<Connection> connection, Clock::time_point until, std::vector<double>* us) {
  co_await Caller(std::move(connection), until, us);
}

Task<size_t> Depth(EventLoop* loop, std::shared_ptr<Connection> connection, int depth, double seconds,
                   std::vector<double>* us) {
  auto until = Clock::now() + std::chrono::duration_cast<Clock::duration>(std::chrono::duration<double>(seconds));
  TaskGroup group(*loop);
  for (int i = 0; i < depth; ++i) group.Spawn(CallerTask(connection, until, us));
  co_await group.Join();
  co_return us->size();
}

Task<Result<std::shared_ptr<Connection>>> Connect(Channel* channel) { co_return co_await channel->Get(5s); }

// LOOKUP answers with attributes, READ_CHUNK with 1 MiB.
void Serve(Dispatcher& dispatcher) {
  dispatcher.On(pb::LOOKUP, [](Request request) {
    pb::LookupRequest lookup;
    if (!request.Parse(lookup)) return;
    pb::AttrResponse response;
    response.mutable_attr()->set_inode(lookup.parent());
    request.Answer(response);
  });
  dispatcher.On(pb::READ_CHUNK, [megabyte = Buffer::Zeros(kMegabyte)](Request request) {
    request.Answer(pb::PingResponse(), {megabyte});
  });
}

int Main(double seconds) {
  RpcContext server_context, client_context;
  server_context.key = client_context.key = ClusterKey::ForTest();
  Dispatcher dispatcher;
  Serve(dispatcher);
  EventLoop server_loop("server"), client_loop("client");
  server_loop.Start();
  client_loop.Start();
  RpcServer server({&server_loop}, server_context, dispatcher);
  if (auto status = server.Listen({"127.0.0.1", 0}); !status) return 1;
  std::unique_ptr<Channel> channel;
  client_loop.Sync([&] {
    channel = std::make_unique<Channel>(client_loop, client_context, Address{"127.0.0.1", server.port()});
  });
  auto connection = RunOn(client_loop, Connect(channel.get()));
  if (!connection) {
    std::fprintf(stderr, "%s\n", ToString(connection.error()).c_str());
    return 1;
  }
  std::vector<double> ratios;
  for (int round = 0; round < 3; ++round) {
    double bare = BareEcho(seconds);
    std::vector<double> one, many;
    RunOn(client_loop, Depth(&client_loop, *connection, 1, seconds, &one));
    size_t calls = RunOn(client_loop, Depth(&client_loop, *connection, 64, seconds, &many));
    double ours = Median(one);
    ratios.push_back(ours / bare);
    std::printf("bare echo %.1f us, call %.1f us, ratio %.2f; %.0f calls/s at depth 64\n", bare, ours, ours / bare,
                static_cast<double>(calls) / seconds);
  }
  std::printf("median ratio %.2f\n", Median(ratios));
  client_loop.Sync([&] {
    *connection = nullptr;
    channel.reset();
  });
  server.Stop();
  return 0;
}

// ---- encrypted ----

// Both ends of a TLS connection by OpenSSL alone, with the cipher of ours and a pre-shared key.
SSL* MakeSsl(int fd, bool server) {
  static const auto session = [](SSL* ssl) {
    const unsigned char suite[] = {0x13, 0x01}, key[32] = {7};
    SSL_SESSION* s = SSL_SESSION_new();
    SSL_SESSION_set1_master_key(s, key, sizeof key);
    SSL_SESSION_set_cipher(s, SSL_CIPHER_find(ssl, suite));
    SSL_SESSION_set_protocol_version(s, TLS1_3_VERSION);
    return s;
  };
  SSL_CTX* context = SSL_CTX_new(TLS_method());
  SSL_CTX_set_min_proto_version(context, TLS1_3_VERSION);
  SSL_CTX_set_ciphersuites(context, "TLS_AES_128_GCM_SHA256");
  SSL_CTX_set_num_tickets(context, 0);
  SSL_CTX_set_psk_use_session_callback(
      context, [](SSL* ssl, const EVP_MD*, const unsigned char** id, size_t* size, SSL_SESSION** out) {
        *id = reinterpret_cast<const unsigned char*>("bench");
        *size = 5;
        *out = session(ssl);
        return 1;
      });
  SSL_CTX_set_psk_find_session_callback(context, [](SSL* ssl, const unsigned char*, size_t, SSL_SESSION** out) {
    *out = session(ssl);
    return 1;
  });
  SSL* ssl = SSL_new(context);
  SSL_set_fd(ssl, fd);
  const int on = 1;
  setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
  CHECK((server ? SSL_accept(ssl) : SSL_connect(ssl)) == 1);
  return ssl;
}

// The other process: an RpcServer, and one who writes megabytes through SSL_write to whoever connects. Tells its ports,
// and ends with its input.
struct Ports {
  uint16_t rpc = 0, ssl = 0;
};
[[noreturn]] void ServeAll(int told, int end) {
  RpcContext context;
  context.key = ClusterKey::ForTest();
  Dispatcher dispatcher;
  Serve(dispatcher);
  EventLoop one("server-1"), two("server-2");
  one.Start();
  two.Start();
  RpcServer server({&one, &two}, context, dispatcher);
  CHECK(server.Listen({"127.0.0.1", 0}));
  const int listener = socket(AF_INET, SOCK_STREAM, 0);
  sockaddr_in at{};
  at.sin_family = AF_INET;
  at.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  socklen_t size = sizeof at;
  auto* address = reinterpret_cast<sockaddr*>(&at);
  CHECK(bind(listener, address, size) == 0 && listen(listener, 8) == 0 && getsockname(listener, address, &size) == 0);
  std::thread([listener] {
    signal(SIGPIPE, SIG_IGN);
    const std::vector<char> megabyte(kMegabyte);
    for (;;) {
      const int fd = accept(listener, nullptr, nullptr);
      SSL* ssl = MakeSsl(fd, true);
      while (SSL_write(ssl, megabyte.data(), static_cast<int>(megabyte.size())) > 0) {
      }
      SSL_free(ssl);
      close(fd);
    }
  }).detach();
  const Ports ports{server.port(), ntohs(at.sin_port)};
  char byte;
  CHECK(write(told, &ports, sizeof ports) == sizeof ports);
  (void)!read(end, &byte, 1);
  _exit(0);
}

// GiB/s that SSL_read takes.
double SslBulk(uint16_t port, double seconds) {
  const int fd = socket(AF_INET, SOCK_STREAM, 0);
  sockaddr_in to{};
  to.sin_family = AF_INET;
  to.sin_port = htons(port);
  to.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  CHECK(connect(fd, reinterpret_cast<sockaddr*>(&to), sizeof to) == 0);
  SSL* ssl = MakeSsl(fd, false);
  std::vector<char> into(kMegabyte);
  size_t bytes = 0;
  const auto start = Clock::now();
  std::chrono::duration<double> passed{};
  while (passed.count() < seconds) {
    const int n = SSL_read(ssl, into.data(), static_cast<int>(into.size()));
    CHECK(n > 0);
    bytes += static_cast<size_t>(n);
    passed = Clock::now() - start;
  }
  SSL_free(ssl);
  close(fd);
  return static_cast<double>(bytes) / passed.count() / (1 << 30);
}

Task<void> Reader(std::shared_ptr<Connection> connection, Clock::time_point until, size_t* bytes) {
  pb::PingRequest request;
  while (Clock::now() < until) {
    auto reply = co_await CallTyped<pb::PingResponse>(connection, pb::READ_CHUNK, request, {}, 10s);
    CHECK(reply);
    *bytes += reply->payload.size();
  }
}

// GiB/s of answers, four asked for at a time.
Task<double> Bulk(EventLoop* loop, std::shared_ptr<Connection> connection, double seconds) {
  const auto start = Clock::now();
  const auto until = start + std::chrono::duration_cast<Clock::duration>(std::chrono::duration<double>(seconds));
  TaskGroup group(*loop);
  size_t bytes = 0;
  for (int i = 0; i < 4; ++i) group.Spawn(Reader(connection, until, &bytes));
  co_await group.Join();
  co_return static_cast<double>(bytes) / std::chrono::duration<double>(Clock::now() - start).count() / (1 << 30);
}

// A connection with a loop of its own.
struct Client {
  Client(uint16_t port, bool encrypt) : loop("client") {
    context.key = ClusterKey::ForTest();
    context.key.plain.nowhere = encrypt;
    loop.Start();
    loop.Sync([&] { channel = std::make_unique<Channel>(loop, context, Address{"127.0.0.1", port}); });
    auto made = RunOn(loop, Connect(channel.get()));
    CHECK(made && (*made)->encrypted() == encrypt);
    connection = *made;
  }
  ~Client() {
    loop.Sync([&] {
      connection = nullptr;
      channel.reset();
    });
  }
  double RoundTrip(double seconds) {
    std::vector<double> us;
    RunOn(loop, Depth(&loop, connection, 1, seconds, &us));
    return Median(us);
  }
  double Read(double seconds) { return RunOn(loop, Bulk(&loop, connection, seconds)); }

  RpcContext context;
  EventLoop loop;
  std::unique_ptr<Channel> channel;
  std::shared_ptr<Connection> connection;
};

int CompareEncrypted(double seconds) {
  int told[2], end[2];
  CHECK(pipe(told) == 0 && pipe(end) == 0);
  if (fork() == 0) {
    close(end[1]);
    ServeAll(told[1], end[0]);
  }
  Ports ports;
  CHECK(read(told[0], &ports, sizeof ports) == sizeof ports);
  Client plain(ports.rpc, false), encrypted(ports.rpc, true);
  std::vector<double> trips, bulk;
  for (int round = 0; round < 5; ++round) {
    const double plain_us = plain.RoundTrip(seconds), encrypted_us = encrypted.RoundTrip(seconds);
    const double plain_rate = plain.Read(seconds), encrypted_rate = encrypted.Read(seconds);
    const double ssl_rate = SslBulk(ports.ssl, seconds);
    trips.push_back(encrypted_us / plain_us);
    bulk.push_back(encrypted_rate / ssl_rate);
    std::printf(
        "round trip: plain %.1f us, encrypted %.1f us (%.2f times); 1 MiB answers: plain %.2f GiB/s, encrypted %.2f,"
        " SSL_write and SSL_read %.2f (%.2f of them)\n",
        plain_us, encrypted_us, trips.back(), plain_rate, encrypted_rate, ssl_rate, bulk.back());
  }
  std::printf("medians: round trip %.2f times plain, bulk %.2f of SSL_write and SSL_read\n", Median(trips),
              Median(bulk));
  return 0;
}

}  // namespace
}  // namespace shoal

int main(int argc, char** argv) {
  const bool encrypted = argc > 1 && std::string_view(argv[1]) == "encrypted";
  if (encrypted) return shoal::CompareEncrypted(argc > 2 ? std::atof(argv[2]) : 1.0);
  return shoal::Main(argc > 1 ? std::atof(argv[1]) : 1.0);
}
