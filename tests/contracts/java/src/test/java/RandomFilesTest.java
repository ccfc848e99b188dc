import static org.junit.jupiter.api.Assertions.assertEquals;

import java.io.IOException;
import java.net.URI;
import java.nio.file.Files;
import java.nio.file.LinkOption;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;
import shoal.Client;
import shoal.ShoalException;

/**
 * Checks that random java.nio.file calls give the same results, exceptions and final tree on Shoal as on local files.
 */
public class RandomFilesTest {
    // If a move is wrong in two ways, Shoal may report one of these errnos where the JDK reports the other error: EBUSY
    // (for "a/."), EINVAL (a directory moved into itself) or ENAMETOOLONG.
    private static final List<Integer> FOUND_FIRST = List.of(16, 22, 36);

    @TempDir
    Path local;

    @Test
    public void doesWhatTheDefaultProviderDoes() throws IOException {
        String given = System.getenv().getOrDefault("SHOAL_SEED", "");
        long seed = given.isEmpty() ? System.nanoTime() % 1_000_000_000 : Long.parseLong(given);
        int sequences = "1".equals(System.getenv("SHOAL_LONG")) ? 1000 : 40;
        System.out.println("SHOAL_SEED=" + seed);
        List<String> failures = new ArrayList<>();
        for (int i = 0; i < sequences && failures.size() < 5; i++) {
            Path all = Files.createDirectories(Path.of(URI.create("shoal:/random")));
            Path here = Files.createDirectory(Files.createTempDirectory(local, null).toRealPath().resolve("home"));
            Path there = Files.createDirectory(Files.createTempDirectory(all, "").resolve("home"));
            try (Side model = new Side(here); Side ours = new Side(there)) {
                compare(seed + i, model, ours, failures);
            }
            Client.of(there).removeTree(there.getParent().toString());
        }
        assertEquals("", String.join("\n\n", failures));
    }

    private static void compare(long seed, Side model, Side ours, List<String> failures) throws IOException {
        Steps steps = new Steps(seed);
        List<String> history = new ArrayList<>(List.of("SHOAL_SEED=" + seed));
        for (int left = 150; left >= 0; left--) {
            Steps.Step step = left > 0 ? steps.next() : new Steps.Step("the tree", Side::tree);
            boolean wasThere = step.replaced() != null && Files.exists(model.path(step.replaced()), LinkOption.NOFOLLOW_LINKS);
            Object wanted = model.run(step.call());
            // The JDK's default provider deletes the target of a move even if the move then fails. Shoal would keep the
            // target, so delete it there too, to keep both trees equal.
            if (wasThere && wanted instanceof IOException && !Files.exists(model.path(step.replaced()), LinkOption.NOFOLLOW_LINKS)) {
                Files.delete(ours.path(step.replaced()));
            }
            Object got = ours.run(step.call());
            history.add(step.what() + ": " + wanted);
            boolean anotherFault = step.replaced() != null && wanted instanceof IOException
                    && got instanceof ShoalException error && FOUND_FIRST.contains(error.errno());
            if (!Side.same(wanted, got) && !anotherFault) {
                failures.add(String.join("\n", history) + "\nbut Shoal: " + got);
                return;
            }
        }
    }
}
