// Handles a cluster key that arrives late on the standard input of `shoal setup`, as when it is piped from an ssh that
// first asks for a password. The wait must be bounded, because the input may also stay open and empty for ever, as when
// `shoal setup` itself runs under ssh.
#include <fcntl.h>
#include <fmt/format.h>
#include <poll.h>
#include <termios.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/daemon/server_main.h"
#include "common/os/descriptor.h"
#include "tools/cli/key/file.h"
#include "tools/cli/setup/plan.h"

namespace shoal::cli::setup {
namespace {

constexpr Duration kLateKeyTime = 15s;
constexpr Duration kPasswordTime = 120s;  // sshd's default LoginGraceTime

// Returns whether some program seems to be prompting for a password: the terminal is in line mode with echo off.
bool TerminalAsksForPassword() {
  const Descriptor terminal(open("/dev/tty", O_RDONLY | O_CLOEXEC | O_NOCTTY));
  termios mode{};
  return terminal && tcgetattr(terminal.get(), &mode) == 0 && (mode.c_lflag & (ICANON | ECHO)) == ICANON;
}

}  // namespace

Outcome CheckLateKey(Plan& plan, Duration timeout) {
  pollfd input{STDIN_FILENO, POLLIN, 0};
  if (!plan.key_may_come || poll(&input, 1, static_cast<int>(timeout / 1ms)) <= 0) return {};
  plan.key_may_come = false;
  const Result<ClusterKey> key = ReadKey();
  if (key ? key->bytes == plan.key.bytes : key.error().code == ErrorCode::kNotFound) return {};
  const std::string why = key ? fmt::format("the key that has come on standard input is not the one in {}", kDefaultKey)
                              : key.error().message;
  return Fail(Failure::Of({ErrorCode::kNotPermitted, why + ", so no further step was taken"}, HowToLeave()));
}

Outcome AwaitLateKey(Plan& plan) {
  if (!plan.key_may_come || plan.new_directories.empty()) return {};
  plan.command.Warn(fmt::format(
      "no key has come on standard input yet. Unless one comes within {}, the new directories join the cluster of {}. "
      "To skip this wait, add < /dev/null",
      FormatDuration(kLateKeyTime), kDefaultKey));
  const SteadyTime latest = Now() + kPasswordTime;
  for (SteadyTime until = Now() + kLateKeyTime; plan.key_may_come && Now() < std::min(until, latest);) {
    TRY(CheckLateKey(plan, 200ms));
    if (TerminalAsksForPassword()) until = Now() + kLateKeyTime;
  }
  return {};
}

}  // namespace shoal::cli::setup
