#include "common/cluster/unreached.h"

namespace shoal {
namespace {

// Derives the reason from the error text, for peers of release 0.1, which send no reason code.
ErrorReason ReasonOfOldText(const std::string& text) {
  if (text.contains("no answer")) return ErrorReason::kNoAnswer;
  return text.contains("route") ? ErrorReason::kNoRoute : ErrorReason::kNone;
}

}  // namespace

WhyUnreached WhyUnreached::Of(const Error& error) {
  // Don't change this text: peers of release 0.1 recognize the reason by it.
  if (error.reason == ErrorReason::kNoAnswer) return {"no answer in time", error.reason};
  constexpr std::string_view kKnown = "cannot connect to ";
  if (!error.message.starts_with(kKnown)) return {error.message, error.reason};
  const size_t end = error.message.find(": ", kKnown.size());
  return {end == std::string::npos ? error.message : error.message.substr(end + 2), error.reason};
}

WhyUnreached WhyUnreached::Of(const pb::Unreachable& told) {
  return {told.why(), told.reason() != 0 ? static_cast<ErrorReason>(told.reason()) : ReasonOfOldText(told.why())};
}

void Unreached::Note(const std::string& address, const Status& connected) {
  if (!connected && connected.error().code == ErrorCode::kCancelled) return;
  bool is_new = false;
  {
    const MutexLock lock(mutex_);
    if (connected) {
      why_.erase(address);
      return;
    }
    is_new = why_.insert_or_assign(address, WhyUnreached::Of(connected.error())).second;
  }
  if (is_new && on_new_) on_new_();
}

void Unreached::Fill(Told* out) const {
  const MutexLock lock(mutex_);
  for (const auto& [address, why] : why_) {
    pb::Unreachable* one = out->Add();
    one->set_address(address);
    one->set_why(why.text);
    one->set_reason(static_cast<uint32_t>(why.reason));
  }
}

void Unreached::Forget(const Addresses& not_serving) {
  if (not_serving.empty()) return;
  const MutexLock lock(mutex_);
  for (const std::string& address : not_serving) why_.erase(address);
}

std::vector<std::string> Unreached::addresses() const {
  const MutexLock lock(mutex_);
  std::vector<std::string> all;
  for (const auto& [address, why] : why_) all.push_back(address);
  return all;
}

}  // namespace shoal
