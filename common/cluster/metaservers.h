// Metaservers: maintains the connection to whichever of a cluster's metaservers is the primary.
#pragma once

#include <deque>
#include <functional>
#include <memory>
#include <vector>

#include "common/cluster/address_memory.h"
#include "common/rpc/rpc.h"

namespace shoal::pb {
class WhoLeadsResponse;
}

namespace shoal {

// Connects to the primary metaserver by trying the known addresses in turn. It keeps at most one connection for
// requests.
//
// If the metaserver has standbys, this class asks it who the primary is before using the connection, and every second
// after that. The answers list the other metaservers' addresses, which are saved on this machine. When the primary
// stops answering, all metaservers are asked, and the connection is dropped as soon as one is primary in a higher term
// (a term lasts from one takeover to the next). A primary of a lower term is never used again.
//
// In a cluster with many clients or chunkservers, each asks less often and waits longer for answers (see SetJitter).
//
// The RpcContext is bound permanently to the cluster of the first metaserver that answers. If another of the addresses
// belongs to a different cluster, neither is used. A metaserver that rejects the key is skipped as long as another may
// accept it. A client refuses a metaserver whose metadata predates a restore that this machine has already seen.
//
// Owner: a client's MetaLink, a chunkserver's Control, a metaserver that joins as a standby, or a command. Lives on
// `loop`; call every function there.
class Metaservers {
 public:
  // Requires at least one address. Requests that the metaserver sends go to `dispatcher`, which may be null.
  Metaservers(EventLoop& loop, RpcContext& context, const std::vector<Address>& addresses,
              const Dispatcher* dispatcher = nullptr);
  ~Metaservers();  // requires that Stop has finished

  // Sets a callback that runs on each new connection before Get returns it. If it fails, the connection is closed.
  void OnConnect(std::function<Task<Status>(std::shared_ptr<Connection>)> callback) {
    on_connect_ = std::move(callback);
  }
  // Returns the live connection, or connects to the current address. After a failure, the next call normally tries the
  // next address. Errors include those of Channel::Get and of the OnConnect callback, and:
  // - kBadMessage: a chunkserver answered.
  // - kNotReady: a metaserver answered that is not the serving primary.
  // - kWrongCluster: the addresses belong to two clusters, or another cluster than this process's has answered.
  // - kOldIncarnation: the metaserver's metadata predates a restore that this machine has seen.
  // - kAuthFailed: no address is left that may accept the key.
  // So that the caller keeps waiting for its own cluster, kBadMessage and kWrongCluster become kUnavailable if that
  // cluster has standbys. A client that knows its cluster gets kUnavailable for kWrongCluster even without standbys.
  Task<Result<std::shared_ptr<Connection>>> Get(Duration timeout);
  // The live connection or null.
  std::shared_ptr<Connection> current() const { return entries_[turn_].channel.current(); }
  // Drops the current connection and moves on to the next address. Does nothing if there is only one address.
  void Next();

  // Sets the maximum random delay before reconnecting. The metaserver chooses it (`jitter_ms` in its answers), longer
  // in a larger cluster. It also lengthens this class's polling intervals and timeouts.
  void SetJitter(Duration jitter);
  Duration jitter() const { return jitter_; }
  // Notes that the connected metaserver has answered a request that only a primary answers. In a cluster with many
  // clients this postpones the next periodic check of who the primary is, which saves most of those requests.
  void Confirmed();
  // Returns a random time to wait after a failed Get, in addition to the caller's own pause.
  Duration RetryPause() const;
  // Returns the extra time to allow for an answer, since all clients may be reconnecting at once.
  Duration queue_time() const { return 5 * jitter_; }

  // Returns the address that is in use, or that Get will try next.
  const Address& address() const { return entries_[turn_].channel.address(); }
  // Returns all known addresses, both configured and learned.
  std::vector<Address> addresses() const;
  size_t size() const { return entries_.size(); }
  bool has_standbys() const { return term_ != 0; }

  // Close ends all connections for good. Stop does that too, and also waits until all background tasks have ended.
  void Close();
  Task<void> Stop();

 private:
  struct Entry {
    Entry(EventLoop& loop, RpcContext& context, const Address& address, const Dispatcher* dispatcher)
        : channel(loop, context, address, dispatcher), probe(loop, context, address) {}
    Channel channel;
    Channel probe;  // a second connection, for asking this metaserver about its role and cluster
    // Whether this metaserver has accepted our cluster key. kSilent: it did not answer. A failure to answer does not
    // replace kAccepted.
    enum class Key { kUntried, kSilent, kAccepted, kRejected } key = Key::kUntried;
    bool asking = false;
    // This metaserver has answered on `probe` that it is not the primary, and none has answered as the primary since.
    bool stands_by = false;
    bool leads = false;  // this metaserver has answered as the primary, and has not been given up since
  };

  size_t Add(const Address& address);
  void Turn(size_t to, const Error& why);
  Task<Status> Greet(size_t index, std::shared_ptr<Connection> connection);
  Error JudgeKey(size_t index, Error failure);
  Task<Status> CheckIncarnation(std::shared_ptr<Connection> connection);
  void RememberIncarnation();
  Task<Status> ChooseCluster(size_t index, std::string cluster);
  Task<Result<bool>> AskWhoLeads(size_t index, std::shared_ptr<Connection> connection);
  bool Hear(size_t index, const pb::WhoLeadsResponse& answer);
  Duration ConfirmEvery() const;
  SteadyTime NextQuestion() const;
  Duration Silence() const;
  bool IsKnownStandby(size_t index) const;
  void Arm();
  void Look();
  Task<void> Confirm(size_t index, std::shared_ptr<Connection> connection);
  Task<void> Probe(size_t index);

  EventLoop& loop_;
  RpcContext& context_;
  const Dispatcher* dispatcher_;
  std::function<Task<Status>(std::shared_ptr<Connection>)> on_connect_;
  AddressMemory memory_;
  std::optional<IncarnationMemory> incarnations_;  // detects metaservers that predate a restore; only in a client
  Error rejection_;                                // the most recent error with which a metaserver rejected our key
  std::deque<Entry> entries_;
  size_t turn_ = 0;
  // The highest term (a number that rises with each takeover) in which a primary was seen; 0 if there are no standbys.
  uint64_t term_ = 0;
  // The last applied transaction and the term of the last log entry, as the primary last reported them.
  uint64_t seen_txn_ = 0, seen_term_ = 0;
  SteadyTime confirmed_;  // when the connected metaserver last proved to be the primary
  SteadyTime told_;       // when the primary last answered a WHO_LEADS request
  Duration jitter_{0};
  size_t getting_ = 0;    // number of Get calls that are waiting for a connection
  std::string stranger_;  // the last warning logged about a metaserver of another cluster, to avoid repeats
  bool closed_ = false;
  std::unique_ptr<EventLoop::Timer> timer_;
  TaskGroup tasks_;
};

}  // namespace shoal
