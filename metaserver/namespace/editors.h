// Editors: which users have changed a file since a snapshot, so that undo can leave the work of others alone.
//
// Programs save a file by giving its name to a new one, which then has the work of the old one's editors in it. So
// editors pass to the next file of the name: at once in a rename, or else through InodeRecord.former_editors.
#pragma once

#include "metaserver/txn/view.h"

namespace shoal::meta {

// Part of an operation. Of a removed directory: those whose work others had removed from it.
Result<std::vector<pb::Editor>> EditorsOf(View& view, InodeId id);

// The rest are parts of KeepVersions. `before` is null for a new record.

// For a view with an actor:
void FillEditor(const View& view, pb::Editor* editor);
void NoteEdit(View& view, InodeId id, const pb::InodeRecord* before, pb::InodeRecord* now);
// A name that passes to another file keeps its age.
void NoteNaming(const View& view, const pb::DentryBucket* before, pb::DentryBucket* now);
// `now` is null for a deleted bucket.
Status PassOnEditors(View& view, const Key& key, const pb::DentryBucket* before, const pb::DentryBucket* now);
// For a deleted bucket, once its past record is kept.
Status NoteRemover(View& view, const Key& key);

}  // namespace shoal::meta
