// Channel: the messages between a mount's keeper (its supervisor process) and its worker, commands and other keepers.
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

// The first word of each message. The two ends may be of any two versions, so words are only ever added, and an unknown
// one is ignored or answered with kFailed.
namespace word {
// Sent by the keeper (the supervisor process) to a worker (the process that serves the mount).
// text: EncodeOptions; the first message to a worker that was exec'd.
inline constexpr std::string_view kOptions = "options";
// Carries the mount's descriptors (HandoverFds), and asks a new worker process whether it could take the mount over.
// Answer: kOk or kFailed.
inline constexpr std::string_view kCheck = "check";
// Tells a new worker to start serving, as no other worker runs any more. Carries the mount's HandoverFds.
inline constexpr std::string_view kGo = "go";
// Asks the worker process to finish its requests and exit, so that another can take over. It answers kOk and exits, or
// answers kFailed and goes on serving.
inline constexpr std::string_view kRetire = "retire";
// Tells the worker to unmount. The text is the number of the signal that asked for that.
inline constexpr std::string_view kStop = "stop";
// Sent by a worker to its keeper.
inline constexpr std::string_view kAttach = "attach";  // carries an Attachment; the text is its Place and device
// The worker process now serves the mount. The text is the device number, and the mount's first worker also sends the
// mount's descriptors (HandoverFds). Both are left out if another mount's process serves this one.
inline constexpr std::string_view kServing = "serving";
// The worker's event loop runs. It says so every second while it serves.
inline constexpr std::string_view kAlive = "alive";
// The file system is unmounted, and the worker is flushing its writes.
inline constexpr std::string_view kEnding = "ending";
// The worker process is exiting. The text is its result (EncodeStatus), which the supervisor (keeper) passes on.
inline constexpr std::string_view kEnded = "ended";
// Sent to a keeper by commands and other keepers. All except kTaken and kWatch are answered with kOk or kFailed.
inline constexpr std::string_view kUpgrade = "upgrade";  // carries a descriptor of the new executable
inline constexpr std::string_view kHold = "hold";        // asks for the HandoverFds, which come with the answer
// From a new keeper (supervisor process) that is taking the mount over: the old one stops its worker, and waits for
// kTaken or a hang-up.
inline constexpr std::string_view kYield = "yield";
inline constexpr std::string_view kTaken = "taken";
// Asks the keeper (supervisor process) to send the mount's result (kEnded) even if that is success.
inline constexpr std::string_view kWatch = "watch";

inline constexpr std::string_view kOk = "ok";
inline constexpr std::string_view kFailed = "failed";  // text: the error (EncodeStatus)
}  // namespace word

// The descriptors that pass from one worker process of a mount to the next: /dev/fuse, the shared memory with its
// state, and those of the SyncDevice that it may be mounted on.
using HandoverFds = std::vector<Descriptor>;
std::vector<int> DescriptorsOf(const HandoverFds& fds);
// Returns whether the FUSE connection of this /dev/fuse descriptor is still alive.
bool Stands(const Descriptor& fuse);
// Offsets in the mount's ledger (one of the HandoverFds). To show that they are alive, the keeper (the
// supervisor process) locks kKeeperByte, and its workers lock kWorkersByte. These fcntl locks end with the process.
inline constexpr off_t kKeeperByte = 0, kWorkersByte = 1;
bool LockByte(const Descriptor& memory, off_t byte, short type);

// One packet on a Channel: "WORD" or "WORD TEXT", with any descriptors passed along.
struct Message {
  std::string word, text;
  std::vector<Descriptor> descriptors;
};

std::string EncodeStatus(const Status& status);
Status DecodeStatus(const std::string& text);

// Returns the abstract socket address of the keeper process of the mount with this device number, for Channel::Connect
// and Listen. Those also accept a path.
std::string KeeperAddress(const std::string& device);

// One end of a SOCK_SEQPACKET Unix socket; may be empty. Not thread-safe.
class Channel {
 public:
  explicit Channel(Descriptor socket = Descriptor()) : socket_(std::move(socket)) {}
  // Connects to `address`. Returns an empty Channel if nobody listens there.
  static Channel Connect(const std::string& address);
  // Returns a socket that listens at `address`, replacing an existing socket file.
  static Result<Descriptor> Listen(const std::string& address);

  explicit operator bool() const { return socket_ && !hung_up_; }
  int fd() const { return socket_.get(); }
  ucred peer() const { return PeerOf(fd()); }  // pid is 0 if the peer is not visible in this pid namespace

  // Sends one message. If the peer is gone, the message is dropped, and the next Receive notices the hang-up.
  void Send(std::string_view word, std::string_view text = {}, std::span<const int> descriptors = {}) const;
  void Answer(const Status& status) const;
  // Waits up to `timeout` for a message. Returns nullopt on timeout or if the peer has hung up.
  std::optional<Message> Receive(Duration timeout = 0s);
  // Sends `word` and returns the kOk answer. Errors: the one that the peer answers, kTimeout, or kUnavailable if it has
  // hung up.
  Result<Message> Ask(std::string_view word, Duration timeout, std::span<const int> descriptors = {});

 private:
  Descriptor socket_;
  bool hung_up_ = false;
};

// Sends `result` to the keeper and exits the worker process, without running destructors.
[[noreturn]] void ExitWorker(const Channel& keeper, const Status& result);

}  // namespace shoal::fuse
