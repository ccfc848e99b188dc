// Tests the status web page in a real browser, as served by the metaserver and by `shoal web`.
#include <gtest/gtest.h>
#include <signal.h>
#include <unistd.h>

#include <algorithm>
#include <regex>

#include "tests/cluster/support/cluster.h"

namespace shoal::test {
namespace {

using nlohmann::json;

class WebTest : public ::testing::Test {
 protected:
  void SetUp() override {
    cluster_ = Cluster::Start();
    ASSERT_NE(cluster_, nullptr);
    const json status = cluster_->Json({"dev", "status", "--dir", cluster_->dir()});
    for (const json& server : status["servers"]) {
      if (server["name"] == "metaserver") http_ = server["http"];
    }
    ASSERT_FALSE(http_.empty());
  }
  // Starts `shoal web` with the extra arguments `words`, waits until it serves, and returns its port.
  uint16_t StartWeb(const std::string& words) {
    const std::string said = own_.path() + "/web.json";
    unlink(said.c_str());
    web_ = Process::Start({"bash", "-c",
                           "exec '" + Program("shoal") + "' web --json --config '" + cluster_->config() + "' " + words +
                               " > '" + said + "'"});
    json answer;
    EXPECT_TRUE(Eventually([&] {
      answer = json::parse(ReadFile(said), nullptr, false);
      return answer.is_object();
    }));
    const std::string url = answer.value("url", "");
    EXPECT_TRUE(url.starts_with("http://127.0.0.1:") && url.ends_with("/")) << url;
    return static_cast<uint16_t>(std::atoi(url.c_str() + url.rfind(':') + 1));
  }
  // Polls `path` on the metaserver's HTTP API until the JSON array `list` has an element that satisfies `wanted`.
  // Returns that element, or null after a timeout.
  json AwaitListed(const std::string& path, const std::string& list, const std::function<bool(const json&)>& wanted) {
    json found;
    Eventually([&] {
      const std::string text = cluster_->Http("metaserver", path);
      const json answer = json::parse(text.substr(std::min(text.find('{'), text.size())), nullptr, false);
      if (!answer.contains(list)) return false;
      for (const json& one : answer[list]) {
        if (!wanted(one)) continue;
        found = one;
        return true;
      }
      return false;
    });
    return found;
  }
  // Loads `url` in headless Chromium. The outcome has the page's DOM after six seconds of virtual time as its stdout,
  // and the browser's log as its stderr.
  Outcome Load(const std::string& url) {
    return RunProgram(
        {"chromium", "--headless=new", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--no-first-run",
         "--user-data-dir=" + own_.path(), "--window-size=1200,900", "--enable-logging=stderr", "--v=0",
         // Keep the browser from resolving any host except 127.0.0.1.
         "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1", "--virtual-time-budget=6000", "--dump-dom", url},
        Milliseconds(60000 * kSlowness));
  }
  TempDir own_;
  std::unique_ptr<Cluster> cluster_;
  std::string http_;
  std::unique_ptr<Process> web_;
};

int Count(const std::string& text, const std::string& what) {
  int n = 0;
  for (size_t at = text.find(what); at != text.npos; at = text.find(what, at + 1)) ++n;
  return n;
}

// Returns true if the history sample includes data transfers. The page's chart of transfer latency has no line until
// there is such a sample.
bool HasTransfers(const json& sample) { return sample["transfer_mean_seconds"] > 0; }

TEST_F(WebTest, ShowsTheClusterAsItIs) {
  ASSERT_NE(WritePattern(cluster_->Path("file"), 3 << 20, 1), "");
  ASSERT_TRUE(AwaitListed("/api/history", "samples", HasTransfers).is_object());
  Outcome page = Load(http_ + "/");
  ASSERT_EQ(page.exit, 0) << page.Text();
  EXPECT_EQ(Count(page.out, "data-ready=\"yes\""), 1) << page.Text();
  EXPECT_EQ(Count(page.out, "All is well"), 1) << page.out;
  for (const std::string& server : cluster_->Chunkservers())
    EXPECT_GE(Count(page.out, ">" + server + "<"), 1) << server << "\n" << page.out;
  EXPECT_EQ(Count(page.out, "<svg"), 4) << page.out;
  EXPECT_GE(Count(page.out, "<path d=\"M"), 6) << page.out;
  EXPECT_GE(Count(page.out, "3 present"), 1) << page.out;
  EXPECT_GE(Count(page.out, "the metaserver has started"), 1) << page.out;
  EXPECT_EQ(Count(page.err, "Uncaught"), 0) << page.err;

  cluster_->Kill("chunkserver-2");
  ASSERT_TRUE(
      Eventually([&] { return cluster_->Http("metaserver", "/api/status").find("SERVER_AWAY") != std::string::npos; }));
  // If the server's connection was reset, it is declared dead only when its lease expires. The API also caches each
  // reply for a while. So wait until each endpoint shows the death before loading the page.
  const auto is_dead = [](const json& server) { return server["state"] == "dead"; };
  ASSERT_TRUE(AwaitListed("/api/overview", "servers", is_dead).is_object());
  const json death = AwaitListed("/api/events", "events", [](const json& one) { return one["kind"] == "server-dead"; });
  ASSERT_TRUE(death.is_object());
  page = Load(http_ + "/");
  EXPECT_EQ(Count(page.out, "All is well"), 0) << page.out;
  EXPECT_GE(Count(page.out, "SERVER_AWAY"), 1) << page.out;
  EXPECT_GE(Count(page.out, ">dead<"), 1) << page.out;
  EXPECT_GE(Count(page.out, death["text"].get<std::string>()), 1) << page.out;
}

TEST_F(WebTest, ComesThroughTheCommandLine) {
  ASSERT_NE(WritePattern(cluster_->Path("file"), 3 << 20, 1), "");
  const std::string hostile = "<img src=x onerror=alert(1)>";
  ASSERT_EQ(Shell("mkdir '" + own_.path() + "/" + hostile + "'").exit, 0);
  // The mount's client is named after this path.
  Outcome mounted = cluster_->Shoal({"mount", "-onosharecache", own_.path() + "/" + hostile});
  ASSERT_EQ(mounted.exit, 0) << mounted.Text();
  ASSERT_TRUE(AwaitListed("/api/history", "samples", HasTransfers).is_object());
  const uint16_t port = StartWeb("--port 0");
  Outcome page = Load("http://127.0.0.1:" + std::to_string(port) + "/");
  cluster_->Shoal({"umount", own_.path() + "/" + hostile});
  ASSERT_EQ(page.exit, 0) << page.Text();
  EXPECT_EQ(Count(page.out, "All is well"), 1) << page.out;
  // The page must show the servers' disks and scrubbing progress, the clients, the history charts and the events.
  EXPECT_GE(Count(page.out, "chunkserver-3:/"), 1) << page.out;
  EXPECT_TRUE(std::regex_search(page.out, std::regex(" ago</td>|of a pass</td>"))) << page.out;
  EXPECT_GE(Count(page.out, "mount:" + cluster_->mount()), 1) << page.out;
  EXPECT_GE(Count(page.out, "<path d=\"M"), 6) << page.out;
  EXPECT_GE(Count(page.out, "the metaserver has started"), 1) << page.out;
  EXPECT_GE(Count(page.out, "&lt;img src=x"), 1) << page.out;
  EXPECT_EQ(Count(page.out, "<img"), 0) << page.out;
  EXPECT_EQ(Count(page.err, "Uncaught") + Count(page.err, "Refused to"), 0) << page.err;

  // `shoal web` must answer 503 while the metaserver is down, and 200 again once it is back.
  const auto answers = [&](const std::string& code) {
    const std::string get =
        "exec 3<>/dev/tcp/127.0.0.1/" + std::to_string(port) +
        " && printf 'GET /api/status HTTP/1.1\\r\\nHost: localhost\\r\\nConnection: close\\r\\n\\r\\n'"
        " >&3 && head -1 <&3";
    return Shell(get).out.find(code) != std::string::npos;
  };
  cluster_->Kill("metaserver");
  EXPECT_TRUE(Eventually([&] { return answers(" 503 "); }));
  cluster_->StartMissing();
  EXPECT_TRUE(Eventually([&] { return answers(" 200 "); }));

  // `shoal web` fails if the port given with --port is in use. If the default port is in use, it chooses another.
  Outcome taken = cluster_->Shoal({"web", "--port", std::to_string(port)});
  EXPECT_EQ(taken.exit, 1);
  EXPECT_EQ(taken.err, "shoal web: --port 127.0.0.1:" + std::to_string(port) +
                           ": the port is in use by another program; choose another with --port\n"
                           "  next: shoal web --port 0\n");
  web_->Signal(SIGINT);
  EXPECT_EQ(web_->Wait(Milliseconds(5000)).exit, 0);
  const uint16_t first = StartWeb("");
  const auto other = std::move(web_);
  EXPECT_NE(StartWeb(""), first);
}

}  // namespace
}  // namespace shoal::test
