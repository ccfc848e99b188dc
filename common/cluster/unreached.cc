#include "common/cluster/unreached.h"

namespace shoal {

std::string WhyUnreached(const Error& error) {
  constexpr std::string_view kKnown = "cannot connect to ";
  if (!error.message.starts_with(kKnown)) return error.message;
  const size_t end = error.message.find(": ", kKnown.size());
  return end == std::string::npos ? "no answer in time" : error.message.substr(end + 2);
}

void Unreached::Note(const std::string& address, const Status& connected) {
  if (!connected && connected.error().code == ErrorCode::kCancelled) return;
  bool is_new = false;
  {
    std::lock_guard lock(mutex_);
    if (connected) {
      why_.erase(address);
      return;
    }
    is_new = why_.insert_or_assign(address, WhyUnreached(connected.error())).second;
  }
  if (is_new && on_new_) on_new_();
}

void Unreached::Fill(Told* out) const {
  std::lock_guard lock(mutex_);
  for (const auto& [address, why] : why_) {
    pb::Unreachable* one = out->Add();
    one->set_address(address);
    one->set_why(why);
  }
}

void Unreached::Forget(const Addresses& not_serving) {
  if (not_serving.empty()) return;
  std::lock_guard lock(mutex_);
  for (const std::string& address : not_serving) why_.erase(address);
}

std::vector<std::string> Unreached::addresses() const {
  std::lock_guard lock(mutex_);
  std::vector<std::string> all;
  for (const auto& [address, why] : why_) all.push_back(address);
  return all;
}

}  // namespace shoal
