// MetaServer: one metaserver, in a process of its own or in a test.
#pragma once

#include <google/protobuf/message_lite.h>

#include <functional>
#include <memory>
#include <string>

#include "common/base/metrics.h"
#include "common/base/result.h"
#include "metaserver/db/options.h"

namespace shoal {

// Opens the metadata in `data_dir` (or a new file system: see origin/guard.h), serves it on `listen`; or, as one
// of several, keeps it ready to do so. Start and Stop are called once each, from a plain thread; Stop (or the
// destructor) leaves everything on the disk, synced.
class MetaServer {
 public:
  explicit MetaServer(MetaServerOptions options);
  ~MetaServer();
  MetaServer(const MetaServer&) = delete;
  MetaServer& operator=(const MetaServer&) = delete;

  // Before Start. `callback` is called on any thread when it can't go on: the process is to end.
  void OnFatal(std::function<void(const Error&)> callback);
  // Errors name the thing and the next step: a directory in use, a newer format, a port in use, damaged metadata.
  Status Start();
  void Stop();

  // After Stop, or a Start that has failed: it was one of several, and was taken out.
  bool WasRemoved() const;
  uint16_t port() const;                    // after Start
  const std::string& cluster_uuid() const;  // after Start
  Metrics& metrics();
  // Asks as a client would, without a network. Any thread but the server's own, between Start and Stop.
  template <typename Response>
  Result<Response> Ask(int method, const google::protobuf::MessageLite& request) {
    TRY_ASSIGN(std::string bytes, AskRaw(method, request.SerializeAsString()));
    Response response;
    if (!response.ParseFromString(bytes)) return Fail(ErrorCode::kBadMessage);
    return response;
  }
  // Any thread, after Start: an error says why the server is read-only, or which files are lost; of a standby, that
  // it has no primary.
  Status Health() const;
  // Likewise. It serves or is in sync; with standbys, its etcd also has a vote.
  Status Readiness() const;
  // Likewise. Returns when the loop has run.
  void AwaitLoop() const;

 private:
  Result<std::string> AskRaw(int method, std::string request);
  struct Impl;
  std::unique_ptr<Impl> impl_;
};

}  // namespace shoal
