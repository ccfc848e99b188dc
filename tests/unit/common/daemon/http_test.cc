#include "common/daemon/http.h"

#include <arpa/inet.h>
#include <gtest/gtest.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include <atomic>
#include <chrono>
#include <csignal>
#include <thread>

#include "common/base/clock.h"
#include "common/proto/events.pb.h"
#include "metaserver/web/pages.h"

namespace shoal {
namespace {

int ConnectTo(uint16_t port) {
  int fd = socket(AF_INET, SOCK_STREAM, 0);
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_port = htons(port);
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  timeval limit{10, 0};
  setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &limit, sizeof limit);
  EXPECT_EQ(connect(fd, reinterpret_cast<sockaddr*>(&address), sizeof address), 0);
  return fd;
}

std::string Ask(uint16_t port, const std::string& request) {
  int fd = ConnectTo(port);
  EXPECT_EQ(send(fd, request.data(), request.size(), MSG_NOSIGNAL), static_cast<ssize_t>(request.size()));
  std::string answer;
  char bytes[4096];
  for (ssize_t n; (n = recv(fd, bytes, sizeof bytes, 0)) > 0;) answer.append(bytes, n);
  close(fd);
  return answer;
}

std::string Get(uint16_t port, const std::string& path) {
  return Ask(port, "GET " + path + " HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n");
}

TEST(Http, ServesMetricsHealthAndStatus) {
  Metrics metrics;
  metrics.counter("shoal_test_total", "Help.").Add(3);
  std::atomic<bool> sick = false;
  HttpServer server;
  server.Standard(
      metrics, [&]() -> Status { return sick ? Fail(ErrorCode::kIo, "the disk is gone") : Status{}; },
      [] { return std::string("{\"a\": 1}"); });
  ASSERT_TRUE(server.Start({"127.0.0.1", 0}, "--http"));
  EXPECT_NE(Get(server.port(), "/metrics").find("shoal_test_total 3\n"), std::string::npos);
  EXPECT_NE(Get(server.port(), "/healthz").find(" 200 "), std::string::npos);
  EXPECT_NE(Get(server.port(), "/status").find("{\"a\": 1}"), std::string::npos);
  EXPECT_NE(Get(server.port(), "/nothing").find(" 404 "), std::string::npos);
  EXPECT_NE(Ask(server.port(), "POST /metrics HTTP/1.1\r\nHost: x\r\nContent-Length: 3\r\nConnection: close\r\n\r\nabc")
                .find(" 405 "),
            std::string::npos);
  sick = true;
  std::string health = Get(server.port(), "/healthz");
  EXPECT_NE(health.find(" 503 "), std::string::npos);
  EXPECT_NE(health.find("the disk is gone"), std::string::npos);
}

// A single one may have waited for a standby to take over.
TEST(Http, ThePageSlowsDownOnlyAfterTwoSlowAnswers) {
  static constexpr Duration kSlow = 200ms, kUsuallyKept = 500ms;
  std::atomic<int> made = 0;
  PageSource source;
  source.events = [&](const pb::EventsRequest&) -> Result<pb::EventsResponse> {
    ++made;
    std::this_thread::sleep_for(kSlow);
    return pb::EventsResponse();
  };
  HttpServer server;
  AddPages(server, source);
  ASSERT_TRUE(server.Start({"127.0.0.1", 0}, "--http"));
  Get(server.port(), "/api/events");
  std::this_thread::sleep_for(kUsuallyKept);
  const SteadyTime second = Now();
  Get(server.port(), "/api/events");
  ASSERT_EQ(made.load(), 2);
  std::this_thread::sleep_for(kUsuallyKept);
  Get(server.port(), "/api/events");
  EXPECT_TRUE(made == 2 || Now() - second >= 10 * kSlow) << "the second answer was not kept";
}

// libmicrohttpd crashes when its own thread answers nonsense while it is being stopped.
TEST(Http, StopsWhileNonsenseArrives) {
  const std::string noise(20000, '\xff');
  for (int round = 0; round < 200; ++round) {
    HttpServer server;
    ASSERT_TRUE(server.Start({"127.0.0.1", 0}, "--http"));
    std::vector<int> babbling;
    for (int i = 0; i < 8; ++i) babbling.push_back(ConnectTo(server.port()));
    for (int fd : babbling) ASSERT_GT(send(fd, noise.data(), noise.size(), MSG_NOSIGNAL | MSG_DONTWAIT), 0);
    server.Stop();
    for (int fd : babbling) close(fd);
  }
}

TEST(Http, SilentAndBabblingConnectionsDoNotStopIt) {
  Metrics metrics;
  HttpServer server;
  server.Standard(
      metrics, [] { return Status{}; }, [] { return std::string("{}"); });
  ASSERT_TRUE(server.Start({"127.0.0.1", 0}, "--http"));
  std::vector<int> silent;
  for (int i = 0; i < 64; ++i) silent.push_back(ConnectTo(server.port()));
  std::string noise(100000, '\xff');
  for (int i = 0; i < 8; ++i) {
    int fd = ConnectTo(server.port());
    [[maybe_unused]] ssize_t n = send(fd, noise.data(), noise.size(), MSG_NOSIGNAL | MSG_DONTWAIT);
    silent.push_back(fd);
  }
  EXPECT_NE(Get(server.port(), "/healthz").find(" 200 "), std::string::npos);
  for (int fd : silent) close(fd);
}

// All that there may be, too late at the same time, as on a busy machine: nothing else wakes the server then.
TEST(Http, ListensAgainAfterAFullHouse) {
  int tell[2];
  ASSERT_EQ(pipe(tell), 0);
  const pid_t child = fork();
  if (child == 0) {
    HttpServer server;
    server.Route("/", [] { return HttpAnswer{}; });
    const uint16_t port = server.Start({"127.0.0.1", 0}, "--http") ? server.port() : 0;
    [[maybe_unused]] ssize_t told = write(tell[1], &port, sizeof port);
    for (;;) pause();
  }
  uint16_t port = 0;
  ASSERT_EQ(read(tell[0], &port, sizeof port), static_cast<ssize_t>(sizeof port));
  std::vector<int> silent;
  for (int i = 0; i < 512; ++i) silent.push_back(ConnectTo(port));
  const std::string request = "GET / HTTP/1.1\r\nHost: x\r\n\r\n";
  char answer[1000];  // the last one is in
  EXPECT_EQ(send(silent.back(), request.data(), request.size(), MSG_NOSIGNAL), static_cast<ssize_t>(request.size()));
  EXPECT_GT(recv(silent.back(), answer, sizeof answer, 0), 0);
  kill(child, SIGSTOP);
  std::this_thread::sleep_for(std::chrono::milliseconds(3300));  // more than a silent one is waited for
  kill(child, SIGCONT);
  EXPECT_NE(Get(port, "/").find(" 200 "), std::string::npos);
  kill(child, SIGKILL);
  waitpid(child, nullptr, 0);
  for (int fd : silent) close(fd);
  close(tell[0]);
  close(tell[1]);
}

TEST(Http, RefusesAPortInUse) {
  HttpServer first, second;
  ASSERT_TRUE(first.Start({"127.0.0.1", 0}, "--http"));
  Status busy = second.Start({"127.0.0.1", first.port()}, "--http");
  ASSERT_FALSE(busy);
  EXPECT_EQ(busy.error().code, ErrorCode::kBusy);
  EXPECT_NE(busy.error().message.find("--http 127.0.0.1:" + std::to_string(first.port())), std::string::npos);
}

TEST(Http, ListensOnAllAddresses) {
  for (const char* all : {"0.0.0.0", "::"}) {
    HttpServer server;
    server.Route("/", [] { return HttpAnswer{}; });
    Status started = server.Start({all, 0}, "--http");
    ASSERT_TRUE(started) << ToString(started.error());
    EXPECT_NE(Get(server.port(), "/").find(" 200 "), std::string::npos) << all;  // this machine gets all
  }
}

// A browser says who asks: no page of another site may read anything here, or lead a browser here by a name of its own.
TEST(Http, PagesOfOtherSitesGetNothing) {
  HttpServer server;
  std::atomic<int> made = 0;
  server.Route("/", [&made] {
    ++made;
    return HttpAnswer{200, "text/plain", "secret"};
  });
  server.AllowNames({"M1.example.com"});
  ASSERT_TRUE(server.Start({"127.0.0.1", 0}, "--http"));
  const std::string port = std::to_string(server.port());
  const auto answer = [&](const std::string& headers) {
    return Ask(server.port(), "GET / HTTP/1.1\r\nConnection: close\r\n" + headers + "\r\n");
  };
  const std::string own = "Host: 127.0.0.1:" + port + "\r\n";
  const std::vector<std::string> good = {
      own,
      "Host: [::1]:" + port + "\r\n",
      "Host: LocalHost\r\n",
      "Host: shoal.localhost:80\r\n",
      "Host: m1\r\n",  // only the local network can have made it lead here
      "Host: m1.EXAMPLE.com:7601\r\n",
      own + "Origin: http://127.0.0.1:" + port + "\r\n",
      own + "Sec-Fetch-Site: same-origin\r\nSec-Fetch-Mode: cors\r\n",
      own + "Sec-Fetch-Site: none\r\nSec-Fetch-Mode: navigate\r\n",
      own + "Sec-Fetch-Site: cross-site\r\nSec-Fetch-Mode: navigate\r\n",  // a link that somebody has followed
  };
  for (const std::string& headers : good) EXPECT_NE(answer(headers).find("secret"), std::string::npos) << headers;
  EXPECT_EQ(made, static_cast<int>(good.size()));
  for (const std::string& headers : {
           std::string("Host: evil.example.com\r\n"),
           std::string("Host: m1.example.com.evil.org:7601\r\n"),
           std::string("Host: 127.0.0.1.evil.org\r\n"),
           std::string("Host: evil.org:port\r\n"),
           own + "Origin: http://evil.example.com\r\n",
           own + "Origin: http://127.0.0.1:1\r\n",
           own + "Origin: null\r\n",
           own + "Sec-Fetch-Site: cross-site\r\nSec-Fetch-Mode: no-cors\r\n",
           own + "Sec-Fetch-Site: same-site\r\nSec-Fetch-Mode: cors\r\n",
       }) {
    const std::string refused = answer(headers);
    EXPECT_NE(refused.find(" 403 "), std::string::npos) << headers;
    EXPECT_EQ(refused.find("secret"), std::string::npos) << headers;
  }
  EXPECT_EQ(made, static_cast<int>(good.size()));
  const std::string page = answer(own), refused = answer("Host: evil<b>\x1b[31m.org\r\n");
  for (const char* header :
       {"frame-ancestors 'none'", "X-Content-Type-Options: nosniff", "Cross-Origin-Resource-Policy: same-origin"})
    EXPECT_NE(page.find(header), std::string::npos) << header;
  EXPECT_EQ(page.find("Access-Control"), std::string::npos);
  EXPECT_EQ(refused.find('\x1b'), std::string::npos) << refused;
}

}  // namespace
}  // namespace shoal
