//! The log and the records of an oxetcd cluster in PostgreSQL or Citus.
