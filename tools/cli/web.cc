// shoal web: the cluster's page in a browser on this machine, over this command's own connection to the metaserver.

#include <fmt/format.h>
#include <signal.h>
#include <spawn.h>
#include <unistd.h>

#include <nlohmann/json.hpp>
#include <thread>

#include "common/base/clock.h"
#include "common/daemon/http.h"
#include "common/proto/events.pb.h"
#include "metaserver/web/pages.h"
#include "tools/cli/cluster_command.h"

namespace shoal::cli {
namespace {

constexpr uint32_t kUsualPort = kMetaPort + 1;  // where the metaserver's own machine has the page
constexpr Duration kAnswerTime = 5s;
constexpr Duration kTakeOverTime = 9s;  // a little less than the page waits
constexpr Duration kWebPause = 50ms;

// Puts the page's questions to the metaserver, over a connection that is made anew when the one before was lost; where
// there are standbys, it waits for one to take over. Owner: the command; called on the HTTP thread.
class Questions {
 public:
  explicit Questions(ClusterCommand& command) : command_(command) { command.settings().patience = 1s; }

  template <typename Response, typename Request>
  Result<Response> Ask(pb::Method method, const Request& request) {
    const bool waits = answered_ && command_.settings().known->addresses().size() > 1;
    const SteadyTime deadline = Now() + (waits ? kTakeOverTime : Duration{0});
    // A connection may have ended at any time since it was last used.
    for (bool fresh = !command_.connected();; fresh = true) {
      Result<Response> answer = command_.Poll<Response>(method, request, kAnswerTime);
      answered_ = answer.has_value();
      if (answer || (fresh && Now() >= deadline)) return answer;
      std::this_thread::sleep_for(kWebPause);
    }
  }

 private:
  ClusterCommand& command_;
  bool answered_ = true;  // the last question; else the next ones don't wait, as they would one after the other
};

// On loopback only: whoever reaches this port sees the page without a key.
Status Listen(HttpServer& http, uint32_t port, bool given) {
  Status started = http.Start({"127.0.0.1", static_cast<uint16_t>(port)}, "--port");
  if (started || given || started.error().code != ErrorCode::kBusy) return started;
  return http.Start({"127.0.0.1", 0}, "--port");
}

// In a session of its own, so that Ctrl-C is not for the browser.
bool OpenBrowser(const std::string& url) {
  posix_spawnattr_t attributes;
  posix_spawn_file_actions_t files;
  posix_spawnattr_init(&attributes);
  posix_spawnattr_setflags(&attributes, POSIX_SPAWN_SETSID);
  posix_spawn_file_actions_init(&files);
  for (int fd : {STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO})
    posix_spawn_file_actions_addopen(&files, fd, "/dev/null", O_RDWR, 0);
  std::string program = "xdg-open", argument = url;
  char* words[] = {program.data(), argument.data(), nullptr};
  pid_t pid = 0;
  const int error = posix_spawnp(&pid, program.c_str(), &files, &attributes, words, environ);
  posix_spawn_file_actions_destroy(&files);
  posix_spawnattr_destroy(&attributes);
  return error == 0;
}

// Nothing has to be put away, and an answer that is under way is not worth waiting for.
void End(int signal) {
  if (signal == SIGINT) (void)!write(STDERR_FILENO, "\n", 1);  // behind the terminal's ^C
  _exit(kExitDone);
}

}  // namespace

int RunWeb(const Arguments& arguments) {
  ClusterCommand command("web", "Shows the cluster's page in a browser on this machine, until Ctrl-C.");
  uint32_t port = kUsualPort;
  bool open = false;
  command.options().Number("port", &port, "Port on this machine (0: any that is free, as when the default is in use)",
                           0, UINT16_MAX);
  command.options().Flag("open", &open, "Open the page in the desktop's browser");
  command.options().Epilogue(
      "The page is for this machine alone, but for all of its users. What it shows comes over this command's own\n"
      "connection to the metaserver, which is encrypted.");
  if (auto exit = command.Start(arguments)) return *exit;
  Questions questions(command);
  HttpServer http;
  AddPages(
      http,
      {.top = [&](const auto& request) { return questions.Ask<pb::TopResponse>(pb::TOP, request); },
       .events = [&](const auto& request) { return questions.Ask<pb::EventsResponse>(pb::EVENTS, request); },
       .servers =
           [&](const auto& request) { return questions.Ask<pb::ListServersResponse>(pb::LIST_SERVERS, request); },
       .clients =
           [&](const auto& request) { return questions.Ask<pb::ListClientsResponse>(pb::LIST_CLIENTS, request); }});
  if (Status started = Listen(http, port, command.options().Given("port")); !started)
    return command.Fail(started.error(), "shoal web --port 0");
  for (int ending : {SIGINT, SIGTERM, SIGHUP}) signal(ending, End);
  const std::string url = fmt::format("http://127.0.0.1:{}/", http.port());
  if (command.json()) {
    command.PrintLine({{"url", url}});
  } else {
    fmt::print("The cluster's page: {}\nCtrl-C ends it.\n", url);
    fflush(stdout);
  }
  if (open && !OpenBrowser(url)) fmt::print(stderr, "shoal web: no browser was found: open the address yourself\n");
  for (;;) pause();
}

}  // namespace shoal::cli
