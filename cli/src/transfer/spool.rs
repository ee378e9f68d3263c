//! The checked records of an input, in a temporary file. They can be read repeatedly even if the input is a
//! pipe, and cannot change between checking and writing.

use super::{InputError, Problem, Record};
use bytes::Bytes;
use oxetcd_storage::internal::{self, read_record, write_record};
use prost::Message;
use std::{
    collections::HashMap,
    hash::{BuildHasher, RandomState},
    io::{self, BufReader, BufWriter, Read, Write},
    marker::PhantomData,
};

const BUFFER_BYTES: usize = 64 << 10;

/// Messages in an unlinked file, each after its length.
pub(crate) struct Spool<T = Record> {
    file: BufWriter<internal::Spool>,
    count: u64,
    message: PhantomData<T>,
}

impl<T: Message + Default> Spool<T> {
    pub(crate) fn new() -> Result<Self, InputError> {
        let file = internal::Spool::create_in(&std::env::temp_dir()).map_err(InputError::Spool)?;
        Ok(Spool { file: BufWriter::with_capacity(BUFFER_BYTES, file), count: 0, message: PhantomData })
    }

    pub(crate) fn count(&self) -> u64 {
        self.count
    }

    /// Appends a record. Not to be called after [`Spool::records`].
    pub(crate) fn push(&mut self, record: &T) -> Result<(), InputError> {
        self.count += 1;
        write_record(&mut self.file, &record.encode_to_vec()).map_err(InputError::Spool)
    }

    /// The records, from the first.
    pub(crate) fn records(&mut self) -> Result<impl Iterator<Item = Result<T, InputError>>, InputError> {
        self.file.flush().map_err(InputError::Spool)?;
        self.file.get_mut().rewind();
        let mut file = BufReader::with_capacity(BUFFER_BYTES, self.file.get_mut());
        Ok((0..self.count).map(move |_| next(&mut file).map_err(InputError::Spool)))
    }
}

type Keys<'a> = Box<dyn Iterator<Item = Result<Bytes, InputError>> + 'a>;

impl Spool {
    fn is_ascending(&mut self) -> Result<bool, InputError> {
        let mut previous = Bytes::new();
        for record in self.records()? {
            let key = record?.key;
            if key <= previous {
                return Ok(false);
            }
            previous = key;
        }
        Ok(true)
    }

    /// The keys in byte order. Unless the records are in that order, all keys are held in memory.
    pub(crate) fn sorted_keys(&mut self) -> Result<Keys<'_>, InputError> {
        let is_ascending = self.is_ascending()?;
        // The copy releases the record's value.
        let keys = self.records()?.map(|record| Ok(Bytes::copy_from_slice(&record?.key)));
        if is_ascending {
            return Ok(Box::new(keys));
        }
        let mut keys = keys.collect::<Result<Vec<_>, InputError>>()?;
        keys.sort_unstable();
        Ok(Box::new(keys.into_iter().map(Ok)))
    }

    /// Fails if a key occurs twice. Takes eight bytes of memory per key, unless the keys are sorted.
    pub(crate) fn check_unique(&mut self) -> Result<(), InputError> {
        /// How many repeated hashes are checked for duplicate keys: enough that not all can be mere
        /// collisions.
        const MAX_SUSPECTS: usize = 1000;
        if self.is_ascending()? {
            return Ok(());
        }
        let hasher = RandomState::new();
        let hashes = self.records()?.map(|record| Ok(hasher.hash_one(record?.key)));
        let mut hashes = hashes.collect::<Result<Vec<_>, InputError>>()?;
        hashes.sort_unstable();
        let repeated = hashes.chunk_by(PartialEq::eq).filter(|same| same.len() > 1);
        let suspects: Vec<u64> = repeated.map(|same| same[0]).take(MAX_SUSPECTS).collect();
        if suspects.is_empty() {
            return Ok(());
        }
        let mut lines = HashMap::new();
        for record in self.records()? {
            let Record { key, line, .. } = record?;
            if suspects.binary_search(&hasher.hash_one(&key)).is_ok()
                && let Some(first_line) = lines.insert(key.to_vec(), line)
            {
                return Err(Problem::Duplicate { key, first_line }.at(line));
            }
        }
        Ok(())
    }
}

fn next<T: Message + Default>(file: &mut impl Read) -> io::Result<T> {
    Ok(T::decode(Bytes::from(read_record(file)?))?)
}
