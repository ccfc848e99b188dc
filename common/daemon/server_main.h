// What the main functions of the servers share: their common options, and the life of a server process.
#pragma once

#include <expected>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "common/base/log.h"
#include "common/base/metrics.h"
#include "common/base/result.h"
#include "common/daemon/config.h"
#include "common/rpc/rpc.h"

namespace shoal {

class HttpServer;

inline constexpr const char* kDefaultKey = "/etc/shoal/cluster.key";

// The options that every server has. A plain value.
struct ServerSettings {
  std::string program;
  std::string listen;              // HOST[:PORT]
  std::vector<std::string> plain;  // subnets, or "none"; empty: those of the key file
  std::string http;                // HOST:PORT, "none", or empty: the port above the listening one, on loopback
  std::vector<std::string> http_names;
  std::string key = kDefaultKey;
  std::string pid_file;
  std::vector<std::string> data_directories;  // the server does not run while one is encrypted and locked
  LogOptions log;
  bool daemon = false;

  // Adds them to a program's options.
  void Declare(Options& options);
  // After parsing: relative paths become absolute (a daemon's directory is /).
  void MakeAbsolute();
};

// What a server needs before it can start. A plain value.
struct ServerStart {
  ClusterKey key;
  Address listen;
};

// The first steps of a server's main function: parses the command line, has `check` complete the settings, loads the
// key, and finds out where to listen. Without a setting that is loopback, or every address where the key file says that
// the cluster is on a network; `port` is the default. The error is main's exit code: the reason was printed.
std::expected<ServerStart, int> PrepareServer(ServerSettings& settings, Options& options, int argc, char** argv,
                                              const std::function<Status()>& check,
                                              const std::function<uint16_t(const ClusterKey&)>& port);

// A server that runs, as RunServer sees it. Made and destroyed on main's thread; its const members on any.
class RunningServer {
 public:
  virtual ~RunningServer() = default;
  virtual Status Start() = 0;
  virtual void Stop() = 0;
  // Called before Start. `callback` may be called on any thread: the server can't go on, and the process is to end with
  // this error.
  virtual void OnFatal(std::function<void(const Error&)>) {}
  // Likewise: the server is to be stopped, and a new one started in this process.
  virtual void OnRestart(std::function<void()>) {}
  // After it has failed and stopped: it was taken out of its cluster, so that starting it again is of no use.
  virtual bool WasRemoved() const { return false; }
  virtual uint16_t port() const = 0;
  virtual Metrics& metrics() = 0;
  virtual Status Health() const = 0;
  // Whether it does its part, so that the next server may be stopped. The state of the files does not count.
  virtual Status Readiness() const = 0;
  // Returns when each event loop with state has run, so never if one is stuck.
  virtual void AwaitLoops() const = 0;
  // More for its HTTP server, before that starts; it is stopped before this.
  virtual void AddPages(HttpServer&) {}
  // Members of a JSON object, without the braces, or empty.
  virtual std::string StatusMembers() const = 0;
};

// The key, or an error that names the file and how to make one.
Result<ClusterKey> LoadKey(const std::string& path);
// "HOST:PORT" or "HOST" of an option; errors name the option.
Result<Address> ParseAddressOption(const std::string& option, const std::string& text, uint16_t default_port);
std::string AbsolutePath(const std::string& path);
// `text` as a JSON string, in quotes; bytes that are not UTF-8 become \xNN.
std::string JsonQuote(std::string_view text);

// Runs a server until SIGTERM or SIGINT: goes into the background if asked to, takes the pid file, opens the log, makes
// and starts the server, serves HTTP, says it is ready. Returns main's exit code: 0, or 1 with the reason on standard
// error of whoever started it (and in the log); 2, at which systemd gives up, for a server that was removed.
int RunServer(const ServerSettings& settings, std::function<std::unique_ptr<RunningServer>()> make);

}  // namespace shoal
