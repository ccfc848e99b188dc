#include "common/daemon/server_main.h"

#include <fmt/format.h>
#include <malloc.h>
#include <signal.h>
#include <unistd.h>

#include <chrono>
#include <filesystem>
#include <nlohmann/json.hpp>

#include "common/base/fault_point.h"
#include "common/base/printable.h"
#include "common/base/version.h"
#include "common/daemon/daemon.h"
#include "common/daemon/http.h"
#include "common/os/encryption.h"

namespace shoal {
namespace {

std::string StatusPage(const ServerSettings& settings, const RunningServer& server,
                       std::chrono::steady_clock::time_point started) {
  Status health = server.Health();
  auto uptime = std::chrono::duration_cast<std::chrono::seconds>(std::chrono::steady_clock::now() - started).count();
  std::string members = server.StatusMembers();
  return fmt::format(R"({{"schema": "shoal.server_status/1", "program": {}, "version": "{}", "pid": {}, "port": {}, )"
                     R"("uptime_seconds": {}, "healthy": {}, "reason": {}{}{}}})",
                     JsonQuote(settings.program), Version(), getpid(), server.port(), uptime, health ? "true" : "false",
                     JsonQuote(health ? "" : health.error().message), members.empty() ? "" : ", ", members);
}

Result<Address> HttpAddress(const ServerSettings& settings, uint16_t port) {
  if (!settings.http.empty()) return ParseAddressOption("--http", settings.http, static_cast<uint16_t>(port + 1));
  TRY_ASSIGN(Address address, ParseAddressOption("--listen", settings.listen, port));
  return Address{IsLoopback(address.host) ? address.host : "127.0.0.1", static_cast<uint16_t>(port + 1)};
}

// The key takes the setting `plain`.
Result<Address> ListenAddress(ServerSettings& settings, const Options& options, ClusterKey& key, uint16_t port) {
  if (!settings.plain.empty()) {
    auto networks = PlainNetworks::Parse(settings.plain);
    if (!networks) return Fail(networks.error().code, "--plain: " + networks.error().message);
    key.plain = *networks;
  }
  if (!options.Given("listen") && !key.meta.empty()) settings.listen = fmt::format("[::]:{}", port);
  return ParseAddressOption("--listen", settings.listen, port);
}

}  // namespace

void ServerSettings::Declare(Options& options) {
  options.Text(
      "listen", &listen,
      "IP address to listen on; [::] stands for all, and needs no setting where the key file names a metaserver",
      "HOST[:PORT]");
  options.List(
      "plain", &plain,
      "Networks that are private already, where connections need not be encrypted (default: those that the key "
      "file names)",
      "SUBNET");
  options.Text(
      "http", &http,
      "Address that serves /metrics, /healthz, /livez, /readyz and /status over HTTP, or 'none' (default: the port "
      "after that of --listen, on loopback). Other machines get only the first four",
      "HOST:PORT");
  options.List("http-name", &http_names,
               "Names with a dot by which HTTP may ask this server, such as m1.example.com; its addresses need none",
               "NAME");
  options.Text("key", &key, "File with the cluster's secret key, created by 'shoal key create'", "FILE");
  options.Text("log-file", &log.file, "Log file, reopened on SIGHUP (default: standard error)", "FILE");
  options.Choice("log-level", &log.level, {"debug", "info", "warning", "error"},
                 "Log messages of this level and above");
  options.Text("pid-file", &pid_file, "Write the process id to FILE, and keep it locked", "FILE");
  options.Flag("d,daemon", &daemon, "Run in the background; return when the server is ready");
}

void ServerSettings::MakeAbsolute() {
  for (std::string* path : {&key, &pid_file, &log.file}) *path = AbsolutePath(*path);
}

std::expected<ServerStart, int> PrepareServer(ServerSettings& settings, Options& options, int argc, char** argv,
                                              const std::function<Status()>& check,
                                              const std::function<uint16_t(const ClusterKey&)>& port) {
  const auto refuse = [&settings](const Error& error, int exit_code) {
    fmt::print(stderr, "{}: {}\n", settings.program, error.message);
    return std::unexpected(exit_code);
  };
  ParseOutcome outcome = options.ParseOrExplain(argc, argv);
  if (!outcome.run) return std::unexpected(outcome.exit_code);
  if (Status status = check(); !status) return refuse(status.error(), 2);
  auto key = LoadKey(settings.key);
  if (!key) return refuse(key.error(), 1);
  if (!key->identity.empty())
    return refuse({ErrorCode::kAccessDenied, settings.key + " is a client key: servers need the cluster's own"}, 1);
  auto listen = ListenAddress(settings, options, *key, port(*key));
  if (!listen) return refuse(listen.error(), 2);
  return ServerStart{std::move(*key), std::move(*listen)};
}

std::string AbsolutePath(const std::string& path) {
  if (path.empty()) return path;
  std::error_code error;
  auto absolute = std::filesystem::absolute(path, error);
  std::string text = error ? path : absolute.lexically_normal().string();
  while (text.size() > 1 && text.back() == '/') text.pop_back();
  return text;
}

std::string JsonQuote(std::string_view text) { return nlohmann::json(AsUtf8(text)).dump(); }

Result<ClusterKey> LoadKey(const std::string& path) {
  if (access(path.c_str(), F_OK) != 0) {
    return Fail(
        ErrorCode::kNotFound,
        fmt::format(
            "the key file {} does not exist: copy it from another machine of the cluster, or name it with --key. For a new cluster, create it: shoal key create {}",
            path, Quoted(path)));
  }
  auto key = ClusterKey::Load(path);
  if (!key) return Fail(key.error().code, fmt::format("--key {}: {}", path, key.error().message));
  return key;
}

Result<Address> ParseAddressOption(const std::string& option, const std::string& text, uint16_t default_port) {
  auto address = Address::Parse(text, default_port);
  if (!address)
    return Fail(ErrorCode::kInvalidArgument, fmt::format("{} '{}': {}", option, text, address.error().message));
  return address;
}

// After an error the server does not run.
static Status StartServing(const ServerSettings& settings, RunningServer& server, HttpServer& http,
                           SteadyTime started) {
  for (const std::string& directory : settings.data_directories) {
    TRY(CheckUnlocked(directory));
    WatchForLocking(directory);
  }
  TRY(server.Start());
  if (settings.http == "none") return {};
  http.Standard(
      server.metrics(), [&server] { return server.Health(); },
      [&settings, &server, started] { return StatusPage(settings, server, started); });
  http.Probe("/readyz", [&server] { return server.Readiness(); });
  http.Probe("/livez", [&server] {
    server.AwaitLoops();
    return Status();
  });
  server.AddPages(http);
  http.AllowNames(settings.http_names);
  const auto address = HttpAddress(settings, server.port());
  Status status = address ? http.Start(*address, "--http") : Fail(address.error());
  if (!status) server.Stop();
  return status;
}

int RunServer(const ServerSettings& settings, std::function<std::unique_ptr<RunningServer>()> make) {
  // Large blocks go back to the system when freed, whatever the threads' arenas think.
  mallopt(M_ARENA_MAX, 4);
  auto daemon = Daemon::Start(settings.program, !settings.daemon);
  if (!daemon) {
    fmt::print(stderr, "{}: {}\n", settings.program, daemon.error().message);
    return 1;
  }
  Signals signals;
  auto started = std::chrono::steady_clock::now();
  if (Status log = StartLog(settings.log); !log) return (*daemon)->Failed(log.error());
  PidFile pid_file;
  if (!settings.pid_file.empty()) {
    auto taken = PidFile::Take(settings.pid_file);
    if (!taken) return (*daemon)->Failed(taken.error());
    pid_file = std::move(*taken);
  }
  EventLoop loop("main", Duration::zero());
  std::optional<Error> fatal;  // of the loop
  std::unique_ptr<RunningServer> server;
  std::unique_ptr<HttpServer> http;
  auto fail = [&](const Error& error) {
    LogError("{} is stopping: {}", settings.program, error.message);
    const int exit_code = (*daemon)->Failed(error);
    return server->WasRemoved() ? 2 : exit_code;
  };
  const auto end = [&fatal, &loop](const Error& error) {
    loop.Post([&fatal, &loop, error] {
      fatal = error;
      loop.Stop();
    });
  };
  std::function<void()> restart;
  const auto start = [&]() -> Status {
    http = std::make_unique<HttpServer>();
    server = make();
    server->OnFatal(end);
    server->OnRestart([&] { loop.Post(restart); });
    return StartServing(settings, *server, *http, started);
  };
  restart = [&] {
    http->Stop();
    server->Stop();
    if (const Status status = start(); !status) end(status.error());
  };
  if (const Status status = start(); !status) return fail(status.error());
  signals.Attach(
      loop,
      [&](int signal) {
        LogInfo("{} is stopping: {}", settings.program, signal == SIGINT ? "SIGINT" : "SIGTERM");
        loop.Stop();
      },
      [&settings] {
        ReopenLog();
        if (settings.daemon) Daemon::RedirectStderr(settings.log.file);
        LogInfo("log file reopened");
      });
  WarnOfTestHooks();
  LogInfo("{} {} is listening on port {} (HTTP on {}), process {}", settings.program, Version(), server->port(),
          http->port(), getpid());
  (*daemon)->Ready(settings.log.file);
  loop.Run();
  http->Stop();
  server->Stop();
  if (fatal) return fail(*fatal);
  LogInfo("{} stopped", settings.program);
  return 0;
}

}  // namespace shoal
