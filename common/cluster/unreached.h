// Unreached: the chunkservers to which this process can't connect at present.
#pragma once

#include <functional>
#include <map>
#include <mutex>
#include <string>
#include <vector>

#include "common/base/result.h"
#include "common/proto/chunk.pb.h"

namespace shoal {

// Why a server can't be connected to. A plain value.
struct WhyUnreached {
  std::string text;  // for people, without the address: "no answer in time"
  ErrorReason reason = ErrorReason::kNone;

  // Of an error of Channel::Get.
  static WhyUnreached Of(const Error& error);
  // As another process has told it.
  static WhyUnreached Of(const pb::Unreachable& told);
};

// Who wants to connect notes here what became of it, the metaserver is told of all that failed, and each is tried again
// until it succeeds or the metaserver answers that no live server is there. Owner: a client's Servers or a
// chunkserver's Node. Any thread. No errors.
class Unreached {
 public:
  using Told = google::protobuf::RepeatedPtrField<pb::Unreachable>;
  using Addresses = google::protobuf::RepeatedPtrField<std::string>;

  // Called for each new one, on the thread that notes it. Before anything is noted.
  void OnNew(std::function<void()> callback) { on_new_ = std::move(callback); }
  // The outcome of a try. What was cancelled says nothing.
  void Note(const std::string& address, const Status& connected);
  void Fill(Told* out) const;
  void Forget(const Addresses& not_serving);
  std::vector<std::string> addresses() const;

 private:
  std::function<void()> on_new_;
  mutable std::mutex mutex_;  // guards what follows
  std::map<std::string, WhyUnreached> why_;
};

}  // namespace shoal
