// Unreached: the chunkservers to which this process can't connect at present.
#pragma once

#include <functional>
#include <map>
#include <string>
#include <vector>

#include "common/base/mutex.h"
#include "common/base/result.h"
#include "common/proto/chunk.pb.h"

namespace shoal {

// Why a server can't be connected to.
struct WhyUnreached {
  std::string text;  // for people, without the address: "no answer in time"
  ErrorReason reason = ErrorReason::kNone;

  // Extracts the reason from a connection error of Channel::Get.
  static WhyUnreached Of(const Error& error);
  // Extracts the reason from another process's report.
  static WhyUnreached Of(const pb::Unreachable& told);
};

// The set of chunkservers to which connecting has failed. Callers note the outcome of each attempt here. The owner (a
// client's Servers or a chunkserver's Node) reports the set to the metaserver, and retries each address until it
// connects or the metaserver answers that no live server is there. Thread-safe.
class Unreached {
 public:
  using Told = google::protobuf::RepeatedPtrField<pb::Unreachable>;
  using Addresses = google::protobuf::RepeatedPtrField<std::string>;

  // Sets a callback for each newly unreachable address, which runs on the thread that calls Note. Set it before the
  // first Note.
  void OnNew(std::function<void()> callback) { on_new_ = std::move(callback); }
  // Records the outcome of an attempt to connect to `address`. A cancelled attempt is ignored.
  void Note(const std::string& address, const Status& connected);
  void Fill(Told* out) const;
  void Forget(const Addresses& not_serving);
  std::vector<std::string> addresses() const;

 private:
  std::function<void()> on_new_;
  mutable Mutex mutex_;
  std::map<std::string, WhyUnreached> why_ SHOAL_GUARDED_BY(mutex_);
};

}  // namespace shoal
