import static org.apache.spark.sql.functions.col;
import static org.apache.spark.sql.functions.lit;
import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import java.io.FileNotFoundException;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.TimeUnit;
import org.apache.spark.sql.Dataset;
import org.apache.spark.sql.Row;
import org.apache.spark.sql.SaveMode;
import org.apache.spark.sql.SparkSession;
import org.junit.jupiter.api.Test;

/** Runs a Spark job on a table in Shoal. One chunkserver is killed during a write, and another before a read. */
public class SparkTest {
    private static final long ROWS = 2_000_000;
    private static final String TABLE = "shoal:/spark/table";

    private static void killServer(int number) throws Exception {
        Path pid = Path.of(System.getenv("SHOAL_DIR"), "run", "chunkserver-" + number + ".pid");
        ProcessHandle server = ProcessHandle.of(Long.parseLong(Files.readString(pid).strip())).orElseThrow();
        server.destroyForcibly();
        server.onExit().get(10, TimeUnit.SECONDS);
    }

    private static int shoal(String... arguments) throws Exception {
        List<String> command = new ArrayList<>(List.of(arguments));
        command.add(0, "shoal");
        return new ProcessBuilder(command).redirectOutput(ProcessBuilder.Redirect.DISCARD)
                .redirectError(ProcessBuilder.Redirect.INHERIT).start().waitFor();
    }

    /** Restarts the killed servers, and waits until every chunk has all its replicas again. */
    private static void startServers() throws Exception {
        assertEquals(0, shoal("dev", "start", "--dir", System.getenv("SHOAL_DIR"), "--no-mount"));
        long until = System.nanoTime() + TimeUnit.MINUTES.toNanos(2);
        while (shoal("fsck") != 0) {
            assertTrue(System.nanoTime() < until, "not everything has its copies");
            Thread.sleep(200);
        }
    }

    private static void write(SparkSession spark, SaveMode mode) {
        Dataset<Row> rows = spark.range(ROWS).withColumn("part", col("id").mod(7)).withColumn("text",
                org.apache.spark.sql.functions.sha2(col("id").cast("string"), 256));
        // Use small Parquet row groups, so that data reaches the file system from the start, not only when a task ends.
        rows.write().mode(mode).option("parquet.block.size", 1 << 20).partitionBy("part").parquet(TABLE);
    }

    /** Returns the total size of the files under the table's directory, including those of unfinished tasks. */
    private static long size(SparkSession spark) throws IOException {
        org.apache.hadoop.fs.Path table = new org.apache.hadoop.fs.Path(TABLE);
        try {
            return table.getFileSystem(spark.sparkContext().hadoopConfiguration()).getContentSummary(table).getLength();
        } catch (FileNotFoundException error) {
            return 0; // the directory does not exist yet, or a task has just moved its files
        }
    }

    private static void check(SparkSession spark, long times) {
        Dataset<Row> table = spark.read().parquet(TABLE);
        assertEquals(times * ROWS, table.count());
        assertEquals(times * ROWS * (ROWS - 1) / 2, table.agg(org.apache.spark.sql.functions.sum("id")).first().getLong(0));
        assertEquals(0, table.filter(col("text").notEqual(org.apache.spark.sql.functions.sha2(col("id").cast("string"), 256))).count());
        assertEquals(times * (ROWS / 7 + (3 < ROWS % 7 ? 1 : 0)), table.filter(col("part").equalTo(lit(3))).count());
    }

    @Test
    public void partitionedParquetWhileServersDie() throws Exception {
        try (SparkSession spark = SparkSession.builder().master("local[2]").appName("shoal").config("spark.ui.enabled", "false")
                .config("spark.sql.shuffle.partitions", "4").getOrCreate()) {
            Thread writer = new Thread(() -> write(spark, SaveMode.Overwrite));
            List<Throwable> errors = new java.util.concurrent.CopyOnWriteArrayList<>();
            writer.setUncaughtExceptionHandler((thread, error) -> errors.add(error));
            writer.start();
            while (writer.isAlive() && size(spark) < (8 << 20)) {
                Thread.sleep(20);
            }
            assertTrue(writer.isAlive(), "the table was written before a server could be killed: " + errors);
            killServer(1);
            writer.join();
            assertEquals(List.of(), errors);
            check(spark, 1);
            startServers();
            write(spark, SaveMode.Append);
            startServers();
            killServer(2);
            check(spark, 2);
        }
    }
}
