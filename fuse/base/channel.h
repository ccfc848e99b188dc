// Channel: how a keeper talks with its worker, with commands and with other keepers.
#pragma once

#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "common/base/event_loop.h"
#include "common/base/result.h"
#include "fuse/base/unix_socket.h"

namespace shoal::fuse {

// The two ends may be of any two versions: words are only added, and unknown ones are ignored.
namespace word {
// To a worker.
inline constexpr std::string_view kOptions = "options";  // EncodeOptions; comes first, to one that runs another program
inline constexpr std::string_view kCheck = "check";      // with HandoverFds: could it take over? Answer: kOk or kFailed
inline constexpr std::string_view kGo = "go";            // with HandoverFds: no other worker runs any more
inline constexpr std::string_view kRetire = "retire";    // it answers kOk and exits, or kFailed and goes on
inline constexpr std::string_view kStop = "stop";        // the number of a signal that asks for unmounting
// From a worker.
inline constexpr std::string_view kAttach = "attach";    // the Place and descriptor of an Attachment
inline constexpr std::string_view kServing = "serving";  // the device; from the first worker, with HandoverFds
inline constexpr std::string_view kEnding = "ending";    // the file system is gone; the worker writes out
inline constexpr std::string_view kEnded = "ended";      // EncodeStatus; the keeper passes it on
// To a keeper. All but the last two are answered with kOk or kFailed.
inline constexpr std::string_view kUpgrade = "upgrade";  // with the new program
inline constexpr std::string_view kHold = "hold";        // the answer comes with HandoverFds
inline constexpr std::string_view kYield = "yield";      // it retires its worker, and waits for kTaken or a hang-up
inline constexpr std::string_view kTaken = "taken";
inline constexpr std::string_view kWatch = "watch";  // it sends kEnded after a success, too; before 0.3.0: kFailed

inline constexpr std::string_view kOk = "ok";
inline constexpr std::string_view kFailed = "failed";  // EncodeStatus
}  // namespace word

// What outlives a worker: /dev/fuse, then its shared memory.
using HandoverFds = std::vector<Descriptor>;
std::vector<int> DescriptorsOf(const HandoverFds& fds);
// The file system behind a descriptor of /dev/fuse has not ended.
bool Stands(const Descriptor& fuse);
// Keeper and workers lock a byte of its last descriptor. Such locks are a process's own, and end with it.
inline constexpr off_t kKeeperByte = 0, kWorkersByte = 1;
bool LockByte(const Descriptor& memory, off_t byte, short type);

// One packet: "WORD" or "WORD TEXT". A plain value.
struct Message {
  std::string word, text;
  std::vector<Descriptor> descriptors;
};

std::string EncodeStatus(const Status& status);
Status DecodeStatus(const std::string& text);

// The abstract socket of a file system's keeper, for Connect and Listen. They also take a path.
std::string KeeperAddress(const std::string& device);

// One end of a Unix socket for packets, or none. One thread.
class Channel {
 public:
  explicit Channel(Descriptor socket = Descriptor()) : socket_(std::move(socket)) {}
  // None: nobody listens there.
  static Channel Connect(const std::string& address);
  // Replaces a socket that has the path.
  static Result<Descriptor> Listen(const std::string& address);

  explicit operator bool() const { return socket_ && !hung_up_; }
  int fd() const { return socket_.get(); }
  ucred peer() const { return PeerOf(fd()); }  // pid 0: it can't be seen

  // Who is gone gets nothing, which the next Receive tells.
  void Send(std::string_view word, std::string_view text = {}, std::span<const int> descriptors = {}) const;
  void Answer(const Status& status) const;
  // Nothing: the time is over, or the other has hung up.
  std::optional<Message> Receive(Duration timeout = 0s);
  // Sends and waits for kOk. Errors: the keeper's, kTimeout, kUnavailable.
  Result<Message> Ask(std::string_view word, Duration timeout, std::span<const int> descriptors = {});

 private:
  Descriptor socket_;
  bool hung_up_ = false;
};

// The end of a worker. It runs no destructors.
[[noreturn]] void ExitWorker(const Channel& keeper, const Status& result);

}  // namespace shoal::fuse
