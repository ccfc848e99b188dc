// Metaservers: the connection to whichever metaserver of a cluster serves.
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

// Tries its addresses in turn, and has a connection at one of them at most.
//
// A metaserver that has standbys is asked who leads before its connection is used, and every second after that: the
// answers bring the addresses of the others, which the machine remembers. When it falls silent all are asked, and the
// connection is given up as soon as one serves in a higher term. None of a lower term is ever used again.
//
// In a crowd of clients or chunkservers each one asks more rarely, and waits longer for answers (SetJitter).
//
// The context belongs for good to the cluster of the first one that answers, unless another of the addresses is that of
// another cluster: then neither is used. One that rejects the key is skipped while another may accept it. A client
// refuses one whose metadata is of an older incarnation than its machine has met.
//
// Owner: a client's Session, a chunkserver's Control, a command. Lives on `loop`; every function is called there.
class Metaservers {
 public:
  // At least one address. Requests from the other end go to `dispatcher` (may be null).
  Metaservers(EventLoop& loop, RpcContext& context, const std::vector<Address>& addresses,
              const Dispatcher* dispatcher = nullptr);
  ~Metaservers();  // after Stop

  // Called on each new connection before Get returns it; an error closes it.
  void OnConnect(std::function<Task<Status>(std::shared_ptr<Connection>)> callback) {
    on_connect_ = std::move(callback);
  }
  // The live connection, or one to the address whose turn it is; after an error it is the next one's turn. Errors are
  // those of Channel::Get and OnConnect; kBadMessage: a chunkserver answers; kNotReady: a standby does;
  // kWrongCluster, those of two clusters do, or at a server one of another. A client waits for its own cluster.
  // kAuthFailed: no address is left that may accept the key.
  Task<Result<std::shared_ptr<Connection>>> Get(Duration timeout);
  // The live connection or null.
  std::shared_ptr<Connection> current() const { return entries_[turn_].channel.current(); }
  // The one that is connected is of no use: it is the next one's turn, if there is another.
  void Next();

  // As the metaserver has said (OpenSessionResponse.jitter_ms).
  void SetJitter(Duration jitter);
  Duration jitter() const { return jitter_; }
  // The one in use has answered what only a primary answers. In a crowd that saves most questions who leads.
  void Confirmed();
  // How long to wait after a failed Get, beside the caller's own pause.
  Duration RetryPause() const;
  // How much longer than usual an answer may take while all clients reconnect.
  Duration queue_time() const { return 5 * jitter_; }

  const Address& address() const { return entries_[turn_].channel.address(); }  // whose turn it is
  std::vector<Address> addresses() const;                                       // with those that were learned
  size_t size() const { return entries_.size(); }
  bool has_standbys() const { return term_ != 0; }

  // As those of Channel.
  void Close();
  Task<void> Stop();

 private:
  struct Entry {
    Entry(EventLoop& loop, RpcContext& context, const Address& address, const Dispatcher* dispatcher)
        : channel(loop, context, address, dispatcher), probe(loop, context, address) {}
    Channel channel;
    Channel probe;  // only to ask who leads
    // What it has last said of the key. One that falls silent after it has accepted the key stays at kAccepted.
    enum class Key { kUntried, kSilent, kAccepted, kRejected } key = Key::kUntried;
    bool asking = false;
    bool stands_by = false;  // it has told the probe that it does not serve, and no other has said since that it does
    bool leads = false;      // it has answered as the one that serves, and nothing has failed since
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
  std::optional<IncarnationMemory> incarnations_;  // of a client
  Error rejection_;                                // of the key, by the last one that did
  std::deque<Entry> entries_;
  size_t turn_ = 0;
  uint64_t term_ = 0;                      // the highest in which one was seen to serve; 0: there are no standbys
  uint64_t seen_txn_ = 0, seen_term_ = 0;  // of that one
  SteadyTime confirmed_;                   // when the one in use last showed that it serves
  SteadyTime told_;                        // when it last told who leads
  Duration jitter_{0};
  size_t getting_ = 0;    // callers of Get
  std::string stranger_;  // what was last logged of one of another cluster
  bool closed_ = false;
  std::unique_ptr<EventLoop::Timer> timer_;
  TaskGroup tasks_;
};

}  // namespace shoal
