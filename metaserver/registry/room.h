// Where written bytes can still go, by the last reports of the chunkservers.
#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

#include "common/base/ids.h"
#include "common/base/result.h"
#include "metaserver/registry/room_totals.h"
#include "metaserver/registry/server_picker.h"

namespace shoal::meta {

class Chunkservers;

// Whether `min_copies` servers have room for every byte, however many copies it wants, when clients write `gathered`
// bytes more after each server has taken `unheard`. `rooms`: one for each server. Pure.
bool IsRoomSure(std::vector<uint64_t> rooms, uint32_t min_copies, uint64_t gathered, uint64_t unheard);

// For IsRoomSure: the bytes that each server can take whatever the sizes of the files, and whatever the others on its
// file system take. Only of live servers that can be in one chain.
std::vector<uint64_t> SureRooms(const Chunkservers& chunkservers);

// See RoomTotals. For copies, the space of HeldDrops counts as free.
FreeRoom RoomForCopies(const Chunkservers& chunkservers, uint32_t copies);
FreeRoom RoomForCold(const Chunkservers& chunkservers, PartRules rules, uint32_t copies);

// See ChunkHooks::BytesShort. Space that others use on the same disks counts neither as free nor as used.
uint64_t BytesShortOfTenth(const Chunkservers& chunkservers, uint32_t copies);

// Some directory of it takes writes to the replicas that it has, or it has not told yet.
bool TakesWrites(const ServerEntry& entry);

// If it is full, it soon deletes what it keeps for the cluster's backup. Null: no.
bool MayFreeRoom(const ServerEntry* entry);

// It can't open files. Null: no.
bool IsStarved(const ServerEntry* entry);

// Up to `count` servers for new replicas beside `existing`. One that is being drained is among them only where no other
// has room: it is emptied later, and a write that is refused now may be lost.
std::vector<ServerId> PlaceNeeded(Chunkservers& chunkservers, const std::vector<ServerId>& existing, size_t count,
                                  std::string_view storage_class = {}, const ServerFilter& allowed = {});

// Why a chunk can't be written, for which only `found` servers have room. kNotEnoughServers: writers are to wait, for
// servers that are down, have failed or can't be used just now. Else kNoSpace.
Error WhyNoRoom(const Chunkservers& chunkservers, size_t found, uint32_t min_copies);

// Its disks together have less than an eighth free: what is kept only for metadata backups goes. `entry` may be null.
bool IsShortOfRoom(const ServerEntry* entry);
// One of its disks has less than an eighth and 4 GiB free, so deletions and new copies may be waiting for room.
bool IsNearlyFull(const ServerEntry* entry);

}  // namespace shoal::meta
