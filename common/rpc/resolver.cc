#include "common/rpc/resolver.h"

#include <netdb.h>
#include <pthread.h>

#include <asio/ip/tcp.hpp>
#include <cstring>
#include <list>
#include <map>
#include <mutex>

#include "common/base/clock.h"
#include "common/os/descriptor.h"
#include "common/os/detached_call.h"

namespace shoal {
namespace {

constexpr Duration kLongestLookup = 30s;  // glibc's worst case: three servers, two tries, five seconds each

struct KnownName {
  IpAddresses last;
  bool asking = false, answered = false;
  std::vector<const std::function<void(const Result<IpAddresses>&)>*> waiting;
};

struct KnownNames {
  std::mutex mutex;  // guards `all`
  std::map<std::string, KnownName> all;
};

// Returns the process's cache of host names. It is never destroyed, as a lookup may outlast main. A forked child keeps
// the answers but forgets the lookups in progress, whose threads it lacks.
KnownNames& TheNames() {
  static KnownNames* const names = [] {
    const auto in_child = [] {
      for (auto& [host, name] : TheNames().all) name = {.last = name.last, .answered = name.answered};
      TheNames().mutex.unlock();
    };
    pthread_atfork([] { TheNames().mutex.lock(); }, [] { TheNames().mutex.unlock(); }, in_child);
    return new KnownNames;
  }();
  return *names;
}

Result<IpAddresses> AskNameService(const std::string& host) {
  const addrinfo hints{.ai_socktype = SOCK_STREAM};
  addrinfo* list = nullptr;
  const int error = getaddrinfo(host.c_str(), nullptr, &hints, &list);
  if (error == EAI_NONAME || error == EAI_NODATA)
    return Fail(ErrorCode::kUnavailable, "Host not found", ErrorReason::kUnknownHost);
  if (error != 0) return Fail(ErrorCode::kUnavailable, gai_strerror(error), ErrorReason::kNoNameService);
  IpAddresses found;
  for (const addrinfo* one = list; one; one = one->ai_next) {
    asio::ip::tcp::endpoint at;
    std::memcpy(at.data(), one->ai_addr, std::min<size_t>(one->ai_addrlen, at.capacity()));
    found.push_back(at.address().to_string());
  }
  freeaddrinfo(list);
  return found;
}

void ResolveName(const std::string& host) {
  const Result<IpAddresses> found = AskNameService(host);
  const std::lock_guard lock(TheNames().mutex);
  KnownName& name = TheNames().all[host];
  if (found || found.error().reason == ErrorReason::kUnknownHost) name.last = found.value_or(IpAddresses());
  name.asking = false;
  name.answered = true;
  for (const auto* answered : std::exchange(name.waiting, {})) (*answered)(found);
}

bool WasAnswered(const std::string& host) {
  const std::lock_guard lock(TheNames().mutex);
  return TheNames().all[host].answered;
}

}  // namespace

bool IsHostName(const std::string& host) {
  asio::error_code is_name;
  asio::ip::make_address(host, is_name);
  return static_cast<bool>(is_name);
}

NameLookup::NameLookup(std::string host, std::function<void(const Result<IpAddresses>&)> answered)
    : host_(std::move(host)), answered_(std::move(answered)) {
  {
    const std::lock_guard lock(TheNames().mutex);
    KnownName& name = TheNames().all[host_];
    name.waiting.push_back(&answered_);
    if (std::exchange(name.asking, true)) return;
  }
  const DetachedCall call([name = host_] { ResolveName(name); });
}

NameLookup::~NameLookup() {
  const std::lock_guard lock(TheNames().mutex);
  std::erase(TheNames().all[host_].waiting, &answered_);
}

IpAddresses LastAddressesOf(const std::string& host) {
  const std::lock_guard lock(TheNames().mutex);
  return TheNames().all[host].last;
}

void AwaitNames(const std::vector<Address>& addresses) {
  std::list<DetachedCall> calls;
  for (const Address& address : addresses) {
    if (IsHostName(address.host) && !WasAnswered(address.host))
      calls.emplace_back([host = address.host] { ResolveName(host); });
  }
  const SteadyTime deadline = Now() + kLongestLookup;
  for (const DetachedCall& call : calls) call.Await(deadline - Now());
}

bool IsThisMachine(const std::string& host) {
  return std::ranges::any_of(AskNameService(host).value_or(IpAddresses()), [](const std::string& ip) {
    const asio::ip::tcp::endpoint at(asio::ip::make_address(ip), 0);
    const Descriptor probe(socket(at.protocol().family(), SOCK_STREAM | SOCK_CLOEXEC, 0));
    return bind(probe.get(), at.data(), static_cast<socklen_t>(at.size())) == 0;
  });
}

}  // namespace shoal
