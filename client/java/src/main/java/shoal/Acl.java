package shoal;

import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;

/** A POSIX access control list, as acl(5) describes them. */
public record Acl(List<Entry> entries) {
    /** The kind of an entry. The constants are in the order in which a sorted ACL lists its entries. */
    public enum Tag { USER, GROUP, MASK, OTHER }

    /** Permission bits: 4 read, 2 write, 1 execute. An entry that names no user or group has the id {@link #OWN}. */
    public record Entry(Tag tag, int id, int permissions) {
        public static final int OWN = -1;

        boolean isAbout(Tag other, int otherId) {
            return tag == other && id == otherId;
        }

        private String text() {
            String letters = (permissions & 4) != 0 ? "r" : "-";
            letters += (permissions & 2) != 0 ? "w" : "-";
            letters += (permissions & 1) != 0 ? "x" : "-";
            return tag.name().toLowerCase(java.util.Locale.ROOT) + ":" + (id == OWN ? "" : Integer.toUnsignedString(id)) + ":"
                    + letters;
        }
    }

    public Acl {
        entries = List.copyOf(entries);
    }

    /** Parses entries like "user:1000:r--", separated by newlines or commas. */
    static Acl parse(String text) {
        List<Entry> entries = new ArrayList<>();
        for (String line : text.split("[\n,]")) {
            if (line.isBlank()) {
                continue;
            }
            String[] words = line.strip().split(":", 3);
            int permissions = (words[2].contains("r") ? 4 : 0) | (words[2].contains("w") ? 2 : 0) | (words[2].contains("x") ? 1 : 0);
            entries.add(new Entry(Tag.valueOf(words[0].toUpperCase(java.util.Locale.ROOT)),
                    words[1].isEmpty() ? Entry.OWN : Integer.parseUnsignedInt(words[1]), permissions));
        }
        return new Acl(entries);
    }

    String text() {
        return String.join("\n", entries.stream().map(Entry::text).toList());
    }

    /** Returns whether this ACL has a mask entry, and so says more than the file's mode bits can. */
    public boolean isExtended() {
        return entries.stream().anyMatch(entry -> entry.tag == Tag.MASK);
    }

    /** Returns a copy with the entries `changed` added. Each replaces any entry with the same tag and id. */
    public Acl with(List<Entry> changed) {
        List<Entry> all = new ArrayList<>(without(changed).entries);
        all.addAll(changed);
        return new Acl(all);
    }

    /** Returns a copy without the entries whose tag and id match one in `removed`. */
    public Acl without(List<Entry> removed) {
        return new Acl(entries.stream().filter(
                entry -> removed.stream().noneMatch(gone -> gone.isAbout(entry.tag, entry.id))).toList());
    }

    /**
     * Returns a sorted copy with `mask` as its mask entry. If `mask` is null and there are named users or groups, it
     * computes a mask that restricts none of them.
     */
    public Acl complete(Entry mask) {
        List<Entry> all = new ArrayList<>(entries.stream().filter(entry -> entry.tag != Tag.MASK).toList());
        if (mask != null) {
            all.add(mask);
        } else if (all.stream().anyMatch(entry -> entry.id != Entry.OWN)) {
            int permissions = 0;
            for (Entry entry : all) {
                if (entry.tag == Tag.GROUP || entry.id != Entry.OWN) {
                    permissions |= entry.permissions;
                }
            }
            all.add(new Entry(Tag.MASK, Entry.OWN, permissions));
        }
        all.sort(Comparator.comparing(Entry::tag).thenComparing(entry -> entry.id != Entry.OWN)
                .thenComparing(entry -> Integer.toUnsignedLong(entry.id)));
        return new Acl(all);
    }

    /**
     * Returns whether acl(5) grants a user the permission bits `wanted` on a file of `owner` and `group`. `identity`
     * holds the user's id, followed by the ids of the user's groups.
     */
    boolean allows(int wanted, int[] identity, int owner, int group) {
        int mask = entries.stream().filter(entry -> entry.tag == Tag.MASK).mapToInt(Entry::permissions).findAny().orElse(7);
        int user = identity[0];
        if (user == owner) {
            return has(wanted, Tag.USER, Entry.OWN, 7);
        }
        if (entries.stream().anyMatch(entry -> entry.isAbout(Tag.USER, user))) {
            return has(wanted, Tag.USER, user, mask);
        }
        boolean member = false;
        for (int i = 1; i < identity.length; i++) {
            int id = identity[i];
            if (id == group) {
                member = true;
                if (has(wanted, Tag.GROUP, Entry.OWN, mask)) {
                    return true;
                }
            }
            if (entries.stream().anyMatch(entry -> entry.isAbout(Tag.GROUP, id))) {
                member = true;
                if (has(wanted, Tag.GROUP, id, mask)) {
                    return true;
                }
            }
        }
        return !member && has(wanted, Tag.OTHER, Entry.OWN, 7);
    }

    private boolean has(int wanted, Tag tag, int id, int mask) {
        return entries.stream().anyMatch(entry -> entry.isAbout(tag, id) && (entry.permissions & mask & wanted) == wanted);
    }
}
