#include "metaserver/registry/server_watch.h"

#include "metaserver/events/journal.h"
#include "metaserver/registry/chunkservers.h"
#include "metaserver/registry/room.h"
#include "metaserver/sessions/mode.h"
#include "metaserver/sessions/sessions.h"

namespace shoal::meta {

namespace {
// The most written bytes that one client is assumed to buffer. Its option write_memory defaults to half of this.
constexpr uint64_t kGathered = 128 << 20;
// The most bytes that a chunkserver is assumed to receive before clients learn that it is nearly full.
constexpr uint64_t kUnheard = 2ull << 30;
}  // namespace

ServerWatch::ServerWatch(Background& background, Commit& commit, Journal& journal, Sessions& sessions, Mode& mode,
                         Chunkservers& servers)
    : background_(background), commit_(commit), journal_(journal), sessions_(sessions), mode_(mode), servers_(servers) {
  servers_.registry().OnChange([this](ServerId id) { Changed(id); });
  sessions_.OnBack([this](SessionId) { client_is_back_ = true; });
}

void ServerWatch::Tick() {
  if (std::exchange(client_is_back_, false)) servers_.registry().AwaitLonger(BootNow());
  servers_.registry().Tick(BootNow());
  LookAtRoom();
  servers_.EndDeadCalls();
}

void ServerWatch::Changed(ServerId id) {
  NoteDeath(id);
  // Clients buffer no writes until they are told that there is enough free space, so check the space now rather than at
  // the next tick. Skip that in a large cluster, where hundreds of servers may change at once.
  if (!mode_.spacious() && IsCheapToWalk(servers_.registry())) LookAtRoom();
  servers_.EndDeadCalls();
  background_.Changed();
}

void ServerWatch::NoteDeath(ServerId id) {
  const ServerEntry* entry = servers_.registry().Find(id);
  if (!entry || !servers_.IsDead(id.value)) {
    dead_.erase(id);
  } else if (dead_.insert(id).second) {
    const char* why = entry->ended ? "its process has ended"
                      : entry->suspended && entry->impairment != Impairment::kNone
                          ? "it gets no lease while it is impaired"
                      : entry->suspended ? "it gets no lease while one of its disks hangs"
                                         : "it sent no heartbeat before its lease expired";
    journal_.Note({.kind = EventKind::kServerDead,
                   .text = fmt::format("chunkserver {} ({}) is dead: {}", id.value, entry->name, why),
                   .server = id,
                   .cause = entry->registered_here && !entry->connection ? journal_.About(id) : 0});
  }
}
void ServerWatch::LookAtRoom() {
  // Hysteresis: turning write buffering on takes 25% more free space than keeping it on.
  auto needed = [this](uint64_t bytes) { return mode_.spacious() ? bytes : bytes + bytes / 4; };
  const uint64_t gathered = sessions_.all().size() * kGathered;
  // The number of copies that a write needs depends on the file, so assume the highest possible number.
  const bool spacious = commit_.health().has_value() && IsRoomSure(SureRooms(servers_), servers_.MinCopies(UINT32_MAX),
                                                                   needed(gathered), needed(kUnheard));
  mode_.SetSpacious(spacious);
}
}  // namespace shoal::meta
