"""Runs files of SQL on a Spark cluster with two workers, and writes the last result of each to FILE.out."""
import os
import sys
from pathlib import Path

import pyspark
from pyspark.sql import SparkSession

os.environ.update(SPARK_HOME=str(Path(pyspark.__file__).parent), SPARK_SCALA_VERSION="2.13", SPARK_LOCAL_IP="127.0.0.1")
spark = (
    SparkSession.builder.master("local-cluster[2,1,1024]")
    .config(
        map={
            "spark.ui.enabled": "false",
            "spark.ui.showConsoleProgress": "false",
            "spark.cores.max": "2",
            "spark.scheduler.minRegisteredResourcesRatio": "1",
            "spark.scheduler.maxRegisteredResourcesWaitingTime": "120s",
            "spark.sql.shuffle.partitions": "4",
            "spark.eventLog.enabled": "true",
            "spark.eventLog.compress": "false",
            "spark.eventLog.dir": Path.cwd().as_uri(),
        }
    )
    .getOrCreate()
)
for name in sys.argv[1:]:
    for statement in Path(name).read_text().split(";")[:-1]:
        rows = spark.sql(statement).collect()
    Path(name + ".out").write_text("".join("|".join(map(str, row)) + "\n" for row in rows))
spark.stop()
