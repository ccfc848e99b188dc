#include "metaserver/survey/health_notes.h"

#include <fmt/format.h>

#include "common/base/fault_point.h"
#include "common/base/printable.h"
#include "common/daemon/config.h"
#include "common/daemon/server_main.h"
#include "common/rpc/resolver.h"
#include "metaserver/registry/chunkservers.h"
#include "metaserver/sessions/client_keys.h"
#include "metaserver/sessions/sessions.h"

namespace shoal::meta {
namespace {

constexpr size_t kNamedInNote = 5;
// How long a refused clone of a chunkserver is reported after its last attempt. systemd restarts it every second, so it
// stays listed until it is disabled.
constexpr Duration kCloneShown = 15s;

void AddNote(const char* code, std::vector<std::string> findings, const std::string& next, pb::Overview* out) {
  if (findings.empty()) return;
  if (const size_t all = findings.size(); all > kNamedInNote) {
    findings.resize(kNamedInNote);
    findings.push_back(fmt::format("and {} more", all - kNamedInNote));
  }
  pb::HealthCheck* note = out->add_notes();
  note->set_code(code);
  note->set_text(Printable(fmt::format("{}", fmt::join(findings, "; "))));
  note->set_next(next);
}

}  // namespace

void NoteExpiringKeys(const ClientKeys& keys, pb::Overview* out) {
  std::vector<std::string> findings;
  for (const pb::ClientRights& key : keys.Expiring()) {
    const auto left = std::chrono::ceil<std::chrono::minutes>(Duration(key.until_ns() - WallClock()));
    findings.push_back(fmt::format("the key '{}' is in use, and expires in {}", key.name(), FormatDuration(left)));
  }
  AddNote("KEY_EXPIRES", std::move(findings),
          "give its user a new one, made by 'shoal key client'; to see its rights: shoal key list", out);
}

void NoteSingleCopies(const Chunkservers& servers, uint32_t copies, pb::Overview* out) {
  const size_t machines = copies == 1 ? servers.OpenDomains().hosts : 0;
  if (machines < 2) return;
  AddNote("ONE_COPY", {"files have only one copy, so they are lost with its disk, and unavailable without its machine"},
          fmt::format("shoal replicas set {} shoal:/ --recursive", std::min<size_t>(machines, 3)), out);
}

void NoteClones(const Chunkservers& servers, pb::Overview* out) {
  std::vector<std::string> findings;
  for (const auto& [id, entry] : servers.registry().all()) {
    if (entry.twin_host.empty() || BootNow() - entry.twin_seen > kCloneShown || !entry.connection) continue;
    findings.push_back(
        fmt::format("{} serves from {}, and a chunkserver on {} with a copy of its directories is refused", entry.name,
                    entry.connection->peer_host(), entry.twin_host));
  }
  AddNote("SERVER_CLONED", std::move(findings),
          "on the machine that is the clone: systemctl disable --now shoal-chunkserver", out);
}

void NoteWrongAddresses(const Chunkservers& servers, pb::Overview* out) {
  std::vector<std::string> findings;
  for (const auto& [id, entry] : servers.registry().all()) {
    if (entry.impairment != Impairment::kUnreachable || !entry.connection) continue;
    const std::string from = entry.connection->peer_host();
    const auto advertised = Address::ParseAll(entry.address, kChunkPort).value_or(std::vector<Address>());
    if (std::ranges::none_of(advertised, [&](const Address& one) { return one.host == from || IsHostName(one.host); }))
      findings.push_back(fmt::format("{} connects from {}, but advertises {}", entry.name, from, entry.address));
  }
  AddNote(
      "WRONG_ADDRESS", std::move(findings),
      "if it has a new address, correct 'advertise' in its chunkserver.conf, and restart it; if a clone has taken its "
      "place, on the clone: systemctl disable --now shoal-chunkserver",
      out);
}

void NoteTestHooks(const Chunkservers& servers, const Sessions& sessions, pb::Overview* out) {
  std::vector<std::string> findings;
  if (const std::string own = TestHooks(); !own.empty()) findings.push_back("the metaserver runs with " + own);
  const auto look = [&](const std::string& name, const std::shared_ptr<Connection>& link) {
    if (link && !link->hello().test_hooks().empty())
      findings.push_back(fmt::format("{} on {} runs with {}", name, link->peer_host(), link->hello().test_hooks()));
  };
  for (const auto& [id, entry] : servers.registry().all()) look(entry.name, servers.ConnectionOf(id.value));
  for (const auto& [id, session] : sessions.all()) look(session->name, session->connection.lock());
  AddNote("TEST_HOOKS", std::move(findings),
          "that is only for tests: take it out of the program's environment, and restart the program", out);
}

}  // namespace shoal::meta
