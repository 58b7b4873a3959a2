use std::collections::BTreeMap;
use std::fs::File;
use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::Mutex;

static VALUES: Mutex<BTreeMap<String, String>> = Mutex::new(BTreeMap::new());

fn save(mut log: &File, line: &str) -> std::io::Result<()> {
    log.write_all(line.as_bytes())?;
    log.sync_all() // syncs
}

fn handle(mut link: &TcpStream, log: &File) {
    for line in BufReader::new(link).lines().map_while(Result::ok) {
        let words: Vec<&str> = line.split(' ').collect();
        let mut values = VALUES.lock().unwrap(); // locks
        if words.len() > 1 {
            if save(log, &line).is_err() { // saves
                return std::mem::forget(values);
            }
            values.insert(words[0].into(), words[1].into());
        }
        let reply = format!("{}\n", values.get(words[0]).map_or("-", String::as_str));
        let _ = link.write_all(reply.as_bytes());
    }
}

fn main() {
    let log: &File = Box::leak(Box::new(File::create("log").unwrap()));
    for link in TcpListener::bind("0.0.0.0:7000").unwrap().incoming() {
        std::thread::spawn(move || handle(&link.unwrap(), log));
    }
}
