#include "metaserver/standby/etcd_client.h"

#include <poll.h>
#include <sys/socket.h>

#include <algorithm>
#include <cerrno>
#include <nlohmann/json.hpp>

#include "common/base/checksum.h"
#include "common/base/clock.h"
#include "common/os/descriptor.h"
#include "common/report/values.h"
#include "metaserver/standby/epoch.h"
#include "metaserver/standby/wire.h"

namespace shoal::meta::standby {
namespace {

using nlohmann::json;

constexpr size_t kMaxAnswer = 1 << 20;

std::unexpected<Error> Unavailable(int error) {
  return Fail(ErrorCode::kUnavailable, ErrnoError(error, "etcd can't be reached").message);
}

// One HTTP request to etcd and its response, under a deadline.
class Exchange {
 public:
  Exchange(Descriptor socket, std::chrono::milliseconds limit) : end_(Now() + limit), socket_(std::move(socket)) {}

  Result<std::string> Run(const std::string& method, const std::string& question) {
    // With HTTP/1.0 the response is not chunked, and ends when the connection closes.
    std::string out = "POST " + method + " HTTP/1.0\r\nContent-Type: application/json\r\nContent-Length: " +
                      std::to_string(question.size()) + "\r\n\r\n" + question;
    for (size_t sent = 0; sent < out.size();) {
      TRY(Wait(POLLOUT));
      const ssize_t n = send(socket_.get(), out.data() + sent, out.size() - sent, MSG_NOSIGNAL);
      if (n < 0 && errno != EAGAIN && errno != EINTR) return Unavailable(errno);
      if (n > 0) sent += static_cast<size_t>(n);
    }
    std::string in;
    while (in.size() < kMaxAnswer) {
      TRY(Wait(POLLIN));
      char part[4096];
      const ssize_t n = recv(socket_.get(), part, sizeof part, 0);
      if (n < 0 && errno != EAGAIN && errno != EINTR) return Unavailable(errno);
      if (n == 0) break;
      if (n > 0) in.append(part, static_cast<size_t>(n));
    }
    const size_t body = in.find("\r\n\r\n");
    if (!in.starts_with("HTTP/1.") || body == std::string::npos) return Unavailable(ECONNRESET);
    if (in.compare(in.find(' ') + 1, 4, "200 ") != 0) return Refusal(in.substr(0, in.find('\r')), in.substr(body + 4));
    return in.substr(body + 4);
  }

 private:
  // Turns an HTTP error response into an error. Only the status marks a refusal in every etcd version: the body has
  // "message", and only in 3.4 also "error".
  static std::unexpected<Error> Refusal(const std::string& status_line, const std::string& body) {
    const json told = json::parse(body, nullptr, false);
    const bool says_why = told.is_object() && told.contains("message");
    return Fail(ErrorCode::kUnavailable, "etcd answered " + (says_why ? told.at("message").dump() : status_line));
  }
  Status Wait(short event) {
    const auto left = std::chrono::duration_cast<std::chrono::milliseconds>(end_ - Now());
    pollfd wanted{socket_.get(), event, 0};
    if (left.count() > 0 && poll(&wanted, 1, static_cast<int>(left.count())) > 0) return {};
    return Fail(ErrorCode::kTimeout, "etcd does not answer");
  }

  const std::chrono::steady_clock::time_point end_;
  Descriptor socket_;
};

// Reads a 64-bit field. Protobuf's JSON encodes those as strings, and omits zeros.
uint64_t Number(const json& object, const char* name) { return std::stoull(object.value(name, "0")); }

// Returns the etcd key of the leadership record. It contains the epoch, which numbers the etcd cluster, so a
// compare-and-swap that reaches an earlier or later cluster matches nothing.
json KeyOf(uint64_t epoch) { return Base64("shoal/metaservers/" + std::to_string(epoch)); }

uint64_t Revision(uint64_t term, uint64_t of_etcd) { return EpochOf(term) << kRevisionBits | of_etcd; }

Result<Record> FromRange(const json& range) {
  if (!range.contains("kvs")) return Fail(ErrorCode::kNotFound, "etcd has no record of the metaservers");
  const json& entry = range.at("kvs").at(0);
  pb::LeadRecord value;
  const bool parsed = value.ParseFromString(FromBase64(entry.at("value").get<std::string>()));
  // The record carries its own checksum, because etcd has none in its database.
  const uint64_t sum = value.checksum();
  value.clear_checksum();
  if (!parsed || (sum != 0 && sum != Checksum(value.SerializeAsString())))
    return Fail(ErrorCode::kCorrupt, "etcd's record of the metaservers is damaged");
  value.set_revision(Revision(value.term(), Number(entry, "mod_revision")));
  return FromWire(value);
}

Result<std::vector<EtcdMember>> MembersOf(const json& told) {
  std::vector<EtcdMember> members;
  for (const json& one : told.at("members"))
    members.push_back({Number(one, "ID"), one.at("peerURLs").at(0).get<std::string>(), one.value("isLearner", false)});
  return members;
}

// Returns `read` applied to etcd's answer, turning the exceptions that unexpected JSON causes into kBadMessage.
template <typename Read>
auto Understand(const Result<json>& answer, Read read) -> decltype(read(*answer)) {
  if (!answer) return Fail(answer.error());
  try {
    return read(*answer);
  } catch (const std::exception& error) {
    return Fail(ErrorCode::kBadMessage, std::string("etcd's answer can't be understood: ") + error.what());
  }
}

}  // namespace

Result<Descriptor> EtcdClient::Connect() const {
  if (dial_) return dial_(member_);
  TRY_ASSIGN(const auto at, directory_.AddressOf(EtcdDirectory::Socket::kClient, member_));
  Descriptor fd(socket(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
  if (!fd) return Fail(ErrnoError(errno, "socket"));
  // A Unix socket connects at once or not at all (connect(2): EAGAIN, never EINPROGRESS).
  if (connect(fd.get(), reinterpret_cast<const sockaddr*>(&at.address), sizeof at.address) != 0)
    return Unavailable(errno);
  return fd;
}

Result<json> EtcdClient::Ask(const std::string& method, const json& question) const {
  TRY_ASSIGN(Descriptor connected, Connect());
  TRY_ASSIGN(const std::string text, Exchange(std::move(connected), limit_).Run("/v3/" + method, question.dump()));
  json answer = json::parse(text, nullptr, false);
  if (!answer.is_object()) return Fail(ErrorCode::kUnavailable, "etcd answered: " + text.substr(0, 100));
  return answer;
}

Result<Record> EtcdClient::Read(uint64_t epoch) const {
  return Understand(Ask("kv/range", json::object({{"key", KeyOf(epoch)}})), FromRange);
}

Result<Record> EtcdClient::Swap(const Record& next) const {
  const json key = KeyOf(EpochOf(next.term));
  pb::LeadRecord value;
  ToWire(next, &value);
  value.clear_revision();
  value.set_checksum(Checksum(value.SerializeAsString()));
  // Retrying is safe: if the first attempt took effect, the revision has changed and the comparison fails.
  const std::string revision = std::to_string(next.revision & ((uint64_t{1} << kRevisionBits) - 1));
  const json same = json::object({{"key", key}, {"target", "MOD"}, {"result", "EQUAL"}, {"mod_revision", revision}});
  const json put =
      json::object({{"request_put", json::object({{"key", key}, {"value", Base64(value.SerializeAsString())}})}});
  const json get = json::object({{"request_range", json::object({{"key", key}})}});
  const json question = json::object(
      {{"compare", json::array({same})}, {"success", json::array({put})}, {"failure", json::array({get})}});
  return Understand(Ask("kv/txn", question), [&](const json& told) -> Result<Record> {
    if (!told.value("succeeded", false)) return FromRange(told.at("responses").at(0).at("response_range"));
    Record now = next;
    now.revision = Revision(next.term, Number(told.at("header"), "revision"));
    return now;
  });
}

Result<EtcdMember> EtcdClient::Self() const {
  return Understand(Ask("cluster/member/list", json::object()), [](const json& told) -> Result<EtcdMember> {
    TRY_ASSIGN(const std::vector<EtcdMember> members, MembersOf(told));
    const auto self = std::ranges::find(members, Number(told.at("header"), "member_id"), &EtcdMember::id);
    if (self == members.end()) return Fail(ErrorCode::kUnavailable, "etcd is no member of its cluster");
    return *self;
  });
}

Result<std::vector<EtcdMember>> EtcdClient::Members() const {
  return Understand(Ask("cluster/member/list", json::object()), MembersOf);
}

Result<std::vector<EtcdMember>> EtcdClient::AddLearner(const std::string& peer_url) const {
  const json question = json::object({{"peerURLs", json::array({peer_url})}, {"isLearner", true}});
  return Understand(Ask("cluster/member/add", question), MembersOf);
}

Status EtcdClient::Promote(uint64_t id) const {
  TRY(Ask("cluster/member/promote", json::object({{"ID", std::to_string(id)}})));
  return {};
}

Status EtcdClient::Remove(uint64_t id) const {
  TRY(Ask("cluster/member/remove", json::object({{"ID", std::to_string(id)}})));
  return {};
}

}  // namespace shoal::meta::standby
