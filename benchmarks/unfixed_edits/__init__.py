"""Does a retest tell a fix from an edit that only changes the timing?"""
